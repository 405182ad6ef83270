module example.com/function-wasm-test/common

go 1.24
