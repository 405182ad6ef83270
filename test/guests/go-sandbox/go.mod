module example.com/fn

go 1.27

require example.com/library v0.0.0

replace example.com/library => ./library
