module example.org/go-lifecycle

go 1.27
