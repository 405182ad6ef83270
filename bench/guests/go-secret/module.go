package main

import (
	_ "embed"

	"example.com/function-greeter/wasmfn"
)

//go:embed warmup.json
var warmUp []byte

func init() {
	wasmfn.Main(main, wasmfn.WarmUp(warmUp))
}
