module example.org/go-start

go 1.27
