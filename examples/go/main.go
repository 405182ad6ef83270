package main

import (
	"flag"
	"log"
	"os"

	function "github.com/crossplane/function-sdk-go"
)

func main() {
	address := flag.String("address", function.DefaultAddress, "address to listen on")
	insecure := flag.Bool("insecure", false, "serve without mTLS; otherwise TLS_SERVER_CERTS_DIR must have the certificates")
	debug := flag.Bool("debug", false, "write debug logs")
	flag.Parse()

	logger, err := function.NewLogger(*debug)
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(function.Serve(&Function{log: logger},
		function.Listen(function.DefaultNetwork, *address),
		function.MTLSCertificates(os.Getenv("TLS_SERVER_CERTS_DIR")),
		function.Insecure(*insecure),
		// By default, the SDK also listens on port 8080 of every interface.
		function.WithMetricsServer(""),
	))
}
