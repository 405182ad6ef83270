module example.com/function-wasm-test/provider

go 1.24
