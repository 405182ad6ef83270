//go:build !wasip1

package wasmfn

import "net/http"

// Transport returns the transport for a custom [http.Client]. In a module it sends requests through the host.
// Elsewhere, as in unit tests, it is [http.DefaultTransport].
func Transport() http.RoundTripper {
	return http.DefaultTransport
}
