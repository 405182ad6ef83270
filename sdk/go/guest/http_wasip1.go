package wasmfn

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
	"unsafe"
)

// Transport returns the transport for a custom [http.Client]. In a module it sends requests through the host.
// Elsewhere, as in unit tests, it is [http.DefaultTransport].
//
// The host checks each request against requires.egress.http in wasmfn.yaml, and handles DNS and TLS. Requests run one
// at a time, and no goroutine runs during a request. A context's deadline ends a request; calling its cancel function
// takes effect only before and after it.
func Transport() http.RoundTripper {
	return hostTransport{}
}

// maxDocument is the largest request that the host accepts, as JSON.
const maxDocument = 6 << 20

// hostRequest and hostResponse are the JSON documents of the host function wasmfn.http.
type hostRequest struct {
	Method  string      `json:"method"`
	URL     string      `json:"url"`
	Headers http.Header `json:"headers"`
	Body    []byte      `json:"body"`
	// Always false: http.Client follows redirects, so that CheckRedirect and cookie jars work.
	FollowRedirects bool   `json:"followRedirects"`
	TimeoutMs       uint32 `json:"timeoutMs,omitempty"`
}

type hostResponse struct {
	Status  int         `json:"status"`
	Headers http.Header `json:"headers"`
	Body    []byte      `json:"body"`
	Error   string      `json:"error"`
}

type hostTransport struct{}

// inFlight serializes requests, because callHost changes global settings.
var inFlight sync.Mutex

var sentRequests int

func (hostTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Body != nil {
		defer req.Body.Close()
	}
	if err := validate(req); err != nil {
		return nil, err
	}
	var body []byte
	if req.Body != nil {
		var err error
		if body, err = io.ReadAll(io.LimitReader(req.Body, maxDocument)); err != nil {
			return nil, fmt.Errorf("cannot read the request body: %w", err)
		}
	}

	// Not before the body is read, which may take another request.
	queuedAt := time.Now()
	isQueued := !inFlight.TryLock()
	if isQueued {
		inFlight.Lock()
		// A wait of under a tenth of the timeout is not the cause if the request times out.
		deadline, _ := req.Context().Deadline()
		isQueued = time.Since(queuedAt) > deadline.Sub(queuedAt)/10
	}
	defer inFlight.Unlock()
	if err := contextError(req.Context(), isQueued); err != nil {
		return nil, err
	}
	document, err := encodeRequest(req, body)
	if err != nil {
		return nil, err
	}
	sentRequests++
	reply := callHost(document)
	if err := contextError(req.Context(), isQueued); err != nil {
		return nil, err
	}
	return decodeResponse(req, reply)
}

// denyHTTP reports a request that a pod would send, and that the host never sees. It returns the reason as an error.
func denyHTTP(reason string) error {
	deny("http", reason)
	return errors.New(reason)
}

// validate rejects a request that would not reach the server as it is.
func validate(req *http.Request) error {
	if req.URL == nil {
		return errors.New("the request has no URL")
	}
	if redirect := req.Response; redirect != nil && redirect.Request != nil &&
		redirect.Request.URL.Scheme == "https" && req.URL.Scheme == "http" {
		return denyHTTP("redirects from https to http are not followed")
	}
	defaultPort := ":80"
	if req.URL.Scheme == "https" {
		defaultPort = ":443"
	}
	if req.Host != "" &&
		!strings.EqualFold(strings.TrimSuffix(req.Host, defaultPort), strings.TrimSuffix(req.URL.Host, defaultPort)) {
		deny("http", "a module cannot send a Request.Host other than the URL's host")
		return fmt.Errorf("expected Request.Host to be the URL's host %q, got %q", req.URL.Host, req.Host)
	}
	if len(req.Trailer) > 0 {
		return denyHTTP("request trailers are not supported")
	}
	// encoding/json would replace invalid bytes.
	if !utf8.ValidString(req.URL.String()) {
		return denyHTTP("the URL is not valid UTF-8")
	}
	for name, values := range req.Header {
		if !utf8.ValidString(strings.Join(values, " ")) {
			return denyHTTP(fmt.Sprintf("header %q is not valid UTF-8", name))
		}
	}
	return nil
}

func encodeRequest(req *http.Request, body []byte) ([]byte, error) {
	// http.Client has copied the credentials to the Authorization header.
	url := *req.URL
	url.User = nil
	request := hostRequest{Method: req.Method, URL: url.String(), Headers: req.Header, Body: body}
	if deadline, ok := req.Context().Deadline(); ok {
		request.TimeoutMs = uint32(min(max(time.Until(deadline).Milliseconds(), 0)+1, math.MaxUint32))
	}
	document, err := json.Marshal(request)
	if len(document) > maxDocument {
		return nil, denyHTTP(fmt.Sprintf("the request exceeds %d bytes as JSON: expected a body of at most 4 MiB", maxDocument))
	}
	return document, err
}

func decodeResponse(req *http.Request, document []byte) (*http.Response, error) {
	reply := hostResponse{Headers: http.Header{}}
	if err := json.Unmarshal(document, &reply); err != nil {
		return nil, fmt.Errorf("cannot read the host's reply: %w", err)
	}
	if reply.Error != "" {
		return nil, errors.New(reply.Error)
	}
	rsp := &http.Response{
		Status:     fmt.Sprintf("%d %s", reply.Status, http.StatusText(reply.Status)),
		StatusCode: reply.Status,
		Proto:      "HTTP/1.1",
		ProtoMajor: 1,
		ProtoMinor: 1,
		Header:     reply.Headers,
		Body:       http.NoBody,
		Request:    req,
	}
	switch {
	case req.Method == http.MethodHead:
		rsp.ContentLength = -1
		if length, err := strconv.ParseInt(rsp.Header.Get("Content-Length"), 10, 64); err == nil {
			rsp.ContentLength = length
		}
	case len(reply.Body) == 0:
	case isImplicitlyCompressed(req, rsp):
		body, err := gzip.NewReader(bytes.NewReader(reply.Body))
		if err != nil {
			return nil, fmt.Errorf("cannot decompress the response body: %w", err)
		}
		rsp.Body, rsp.ContentLength, rsp.Uncompressed = body, -1, true
		rsp.Header.Del("Content-Encoding")
		rsp.Header.Del("Content-Length")
	default:
		rsp.Body, rsp.ContentLength = io.NopCloser(bytes.NewReader(reply.Body)), int64(len(reply.Body))
	}
	return rsp, nil
}

// isImplicitlyCompressed reports whether http.Transport would decompress the response.
func isImplicitlyCompressed(req *http.Request, rsp *http.Response) bool {
	return req.Header.Get("Accept-Encoding") == "" && req.Header.Get("Range") == "" &&
		strings.EqualFold(rsp.Header.Get("Content-Encoding"), "gzip")
}

//go:wasmimport wasmfn http
func wasmfnHTTP(request unsafe.Pointer, size uint32) uint64

func callHost(document []byte) []byte {
	// The host calls wasmfn_alloc during this call. A garbage collection there would schedule other goroutines, which
	// must not call the host or end the run until this call has returned.
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	defer debug.SetGCPercent(debug.SetGCPercent(-1))

	size := uint32(wasmfnHTTP(unsafe.Pointer(unsafe.SliceData(document)), uint32(len(document))))
	last := len(pinned) - 1
	reply := pinned[last][:size]
	pinned[last], pinned = nil, pinned[:last]
	return reply
}

// contextError first runs the timers and goroutines that a host call held up, since they may cancel ctx.
func contextError(ctx context.Context, isQueued bool) error {
	runtime.Gosched()
	if deadline, ok := ctx.Deadline(); ok && !time.Now().Before(deadline) {
		if isQueued {
			deny("http", "a request timed out after it waited for others, because a module sends one at a time: raise its timeout")
		}
		<-ctx.Done()
	}
	return context.Cause(ctx)
}
