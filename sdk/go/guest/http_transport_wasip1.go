package wasmfn

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/url"
	"os"
	"strings"
)

// roundTripWith sends the request of any http.Transport through the host. build.go makes net/http call it.
func roundTripWith(transport *http.Transport, req *http.Request) (*http.Response, error) {
	if err := checkTransport(transport, req); err != nil {
		if req.Body != nil {
			req.Body.Close()
		}
		return nil, err
	}
	if transport.DisableCompression && req.Header != nil && req.Header.Get("Accept-Encoding") == "" {
		req = req.Clone(req.Context())
		req.Header.Set("Accept-Encoding", "identity")
	}
	return hostTransport{}.RoundTrip(req)
}

// checkTransport refuses settings that the host would ignore, because it makes the connection.
func checkTransport(transport *http.Transport, req *http.Request) error {
	if transport.Proxy != nil {
		proxy, err := transport.Proxy(req)
		if err != nil {
			return err
		}
		if proxy != nil && !isFromEnvironment(proxy) {
			return denyHTTP("a module cannot use a proxy: remove Transport.Proxy, and set the runtime's --egress-proxy")
		}
	}
	if setting := unsupportedTLSSetting(transport, req.URL.Hostname()); setting != "" && req.URL.Scheme == "https" {
		return denyHTTP("a module cannot use " + setting + ", because the runtime makes the TLS connection: " +
			"remove the setting, and add any private CA to the runtime's --egress-ca")
	}
	return nil
}

// isFromEnvironment reports whether a proxy variable names the proxy. Those variables describe the pod's network, so they
// are ignored: the runtime makes the connection, with its own proxy settings.
func isFromEnvironment(proxy *url.URL) bool {
	for _, name := range []string{"HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "http_proxy", "https_proxy", "all_proxy"} {
		if strings.Contains(os.Getenv(name), proxy.Host) {
			return true
		}
	}
	return false
}

func unsupportedTLSSetting(transport *http.Transport, host string) string {
	switch config := transport.TLSClientConfig; {
	case transport.DialTLSContext != nil || transport.DialTLS != nil:
		return "Transport.DialTLSContext"
	case config == nil:
		return ""
	case config.InsecureSkipVerify:
		return "InsecureSkipVerify"
	case len(config.Certificates) > 0 || config.GetClientCertificate != nil:
		return "a client certificate"
	// x509.SystemCertPool returns an empty pool under WASI.
	case config.RootCAs != nil && !config.RootCAs.Equal(x509.NewCertPool()):
		return "RootCAs"
	case config.VerifyPeerCertificate != nil || config.VerifyConnection != nil:
		return "its own certificate verification"
	case config.ServerName != "" && !strings.EqualFold(config.ServerName, host):
		return "ServerName"
	case config.MinVersion > tls.VersionTLS12:
		return "a MinVersion above TLS 1.2"
	}
	return ""
}
