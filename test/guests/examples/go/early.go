// Package early stands for a library that uses http.DefaultTransport before package wasmfn is initialized.
package early

import "net/http"

// Client keeps the original transport.
var Client = &http.Client{Transport: http.DefaultTransport}

// Cloning registers HTTP/2 with the original, after which RegisterProtocol panics.
var _ = http.DefaultTransport.(*http.Transport).Clone()
