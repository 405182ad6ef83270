//go:build wasip1

package main

import (
	_ "embed"

	"example.com/function-greeter/wasmfn"
)

// warmUp is a typical request. It is published with the module, so keep secrets out of it.
//
//go:embed warmup.json
var warmUp []byte

// The host starts a module, which runs this, and never calls its main. Read environment variables and /tmp in
// RunFunction, not here, so that calls that are granted them can start from the snapshot.
func init() {
	wasmfn.Run(&Function{log: wasmfn.Logger()}, wasmfn.WarmUp(warmUp))
}

func main() {}
