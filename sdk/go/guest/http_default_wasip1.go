//go:build !wasmfn

package wasmfn

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
)

// init makes http.DefaultTransport, and so http.Get and http.DefaultClient, use the host. It remains an
// *http.Transport, because many libraries assert that type and clone it.
func init() {
	// Packages that were initialized earlier may have kept a pointer to it.
	if original, ok := http.DefaultTransport.(*http.Transport); ok {
		original.Proxy = nil
		original.DialContext, original.DialTLSContext = dialHost("http"), dialHost("https")
	}
	// A new one, because RegisterProtocol panics on a transport that has been used or cloned.
	transport := &http.Transport{
		// Clone copies these functions, but not the registered protocols.
		DialContext:    dialHost("http"),
		DialTLSContext: dialHost("https"),
		// Unused. Callers expect a clone to have one.
		TLSClientConfig: &tls.Config{},
	}
	transport.RegisterProtocol("http", hostTransport{})
	transport.RegisterProtocol("https", hostTransport{})
	http.DefaultTransport = transport
}

// dialHost returns a dialer of in-memory connections, each of which forwards one request to the host.
func dialHost(scheme string) func(context.Context, string, string) (net.Conn, error) {
	return func(_ context.Context, _, address string) (net.Conn, error) {
		client, server := net.Pipe()
		conn := &hostConn{Conn: client}
		go func() {
			defer server.Close()
			if err := forward(server, scheme, address); err != nil {
				conn.failure.Store(&err)
			}
		}()
		return conn, nil
	}
}

func forward(conn net.Conn, scheme, address string) error {
	req, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil {
		return err
	}
	if req.Method == http.MethodConnect || req.URL.IsAbs() {
		return errors.New("a module cannot use a proxy: expected Transport.Proxy to be nil")
	}
	req.URL.Scheme, req.URL.Host = scheme, address
	rsp, err := hostTransport{}.RoundTrip(req)
	if err != nil {
		return err
	}
	rsp.Close = true
	return rsp.Write(conn)
}

// hostConn returns the reason for a failed request instead of io.EOF or io.ErrClosedPipe.
type hostConn struct {
	net.Conn

	failure atomic.Pointer[error]
}

func (c *hostConn) Read(buffer []byte) (int, error) {
	n, err := c.Conn.Read(buffer)
	return n, c.explain(err)
}

func (c *hostConn) Write(buffer []byte) (int, error) {
	n, err := c.Conn.Write(buffer)
	return n, c.explain(err)
}

func (c *hostConn) explain(err error) error {
	if failure := c.failure.Load(); err != nil && failure != nil {
		return *failure
	}
	return err
}
