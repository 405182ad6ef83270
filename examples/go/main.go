//go:build !wasip1

package main

import (
	"flag"
	"log"
	"os"

	function "github.com/crossplane/function-sdk-go"

	"example.com/function-greeter/wasmfn"
)

// main serves the function natively, for `function-wasm module run --native 'go run .'` or in a container. The module
// does not contain this file: module.go creates its Function.
func main() {
	address := flag.String("address", function.DefaultAddress, "address to listen on")
	insecure := flag.Bool("insecure", false, "serve without mTLS; otherwise TLS_SERVER_CERTS_DIR must have the certificates")
	flag.Parse()

	log.Fatal(function.Serve(&Function{log: wasmfn.Logger()},
		function.Listen(function.DefaultNetwork, *address),
		function.MTLSCertificates(os.Getenv("TLS_SERVER_CERTS_DIR")),
		function.Insecure(*insecure),
		// By default, the SDK also listens on port 8080 of every interface.
		function.WithMetricsServer(""),
	))
}
