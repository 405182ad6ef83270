module function-wasm/test/guests/toolchains/go-http

go 1.27
