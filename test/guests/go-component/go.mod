module function-wasm/test/guests/go-component

go 1.27
