// Package server calls Serve from outside the main package, through an import alias.
package server

import (
	sdk "github.com/crossplane/function-sdk-go"
	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
)

// Run would fail in a module if its options were applied.
func Run(f fnv1.FunctionRunnerServiceServer) error {
	options := []sdk.ServeOption{sdk.Listen("tcp", ":9443"), sdk.MTLSCertificates("/tls/server")}
	return sdk.Serve(f, options...)
}
