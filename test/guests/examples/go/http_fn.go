// Replaces fn.go of examples/go. It sends the request that its config describes, and returns the outcome as JSON.
package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"runtime/debug"
	"sync"
	"time"

	"github.com/crossplane/function-sdk-go/logging"
	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
	"github.com/crossplane/function-sdk-go/response"

	"example.com/function-greeter/early"
	"example.com/function-greeter/wasmfn"
)

type Config struct {
	Method      string      `json:"method"`
	URL         string      `json:"url"`
	Headers     http.Header `json:"headers"`
	Body        []byte      `json:"body"`
	ZeroBytes   int         `json:"zeroBytes"`
	TimeoutMs   int         `json:"timeoutMs"`
	NoRedirects bool        `json:"noRedirects"`
	// Propagate returns a request's error from the function.
	Propagate bool `json:"propagate"`
	// Variant selects a client or a way to use it.
	Variant string `json:"variant"`
	// Background selects a case of background.go instead of a request.
	Background string `json:"background"`
}

type Outcome struct {
	Status        int         `json:"status,omitempty"`
	Headers       http.Header `json:"headers,omitempty"`
	Body          []byte      `json:"body"`
	Size          int         `json:"size"`
	ContentLength int64       `json:"contentLength"`
	URL           string      `json:"url,omitempty"`
	Error         string      `json:"error,omitempty"`
	IsTimeout     bool        `json:"isTimeout"`
	IsCanceled    bool        `json:"isCanceled"`
}

type Function struct {
	fnv1.UnimplementedFunctionRunnerServiceServer

	log logging.Logger
}

func (f *Function) RunFunction(ctx context.Context, req *fnv1.RunFunctionRequest) (*fnv1.RunFunctionResponse, error) {
	var config Config
	if err := wasmfn.GetConfig(req, &config); err != nil {
		return nil, err
	}
	rsp := response.To(req, response.DefaultTTL)
	if config.Background != "" {
		return runBackgroundCase(ctx, config.Background, rsp)
	}
	// The runtime's warm-up request has no config.
	if config.URL == "" {
		return rsp, nil
	}
	outcomes := make([]Outcome, 1)
	if config.Variant == "goroutines" {
		outcomes = make([]Outcome, 8)
		debug.SetGCPercent(1)
	}
	var group sync.WaitGroup
	for i := range outcomes {
		group.Go(func() {
			if err := send(ctx, config, &outcomes[i]); err != nil {
				outcomes[i].Error = err.Error()
				outcomes[i].IsTimeout = os.IsTimeout(err)
				outcomes[i].IsCanceled = errors.Is(err, context.Canceled)
			}
		})
	}
	group.Wait()
	for _, outcome := range outcomes {
		if config.Propagate && outcome.Error != "" {
			return nil, errors.New(outcome.Error)
		}
		text, err := json.Marshal(outcome)
		if err != nil {
			return nil, err
		}
		response.Normal(rsp, string(text))
	}
	return rsp, nil
}

func send(ctx context.Context, config Config, outcome *Outcome) error {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(cmp.Or(config.TimeoutMs, 3_600_000))*time.Millisecond)
	defer cancel()
	body := append(config.Body, make([]byte, config.ZeroBytes)...)
	req, err := http.NewRequestWithContext(ctx, config.Method, config.URL, bytes.NewReader(body))
	if err != nil {
		return err
	}
	if config.Headers != nil {
		req.Header = config.Headers
	}

	client := http.DefaultClient
	switch config.Variant {
	case "custom":
		jar, _ := cookiejar.New(nil)
		client = &http.Client{Transport: wasmfn.Transport(), Jar: jar}
	case "clone", "proxy":
		transport := http.DefaultTransport.(*http.Transport).Clone()
		transport.TLSClientConfig.MinVersion = 0x0303
		if config.Variant == "proxy" {
			transport.Proxy = http.ProxyURL(&url.URL{Scheme: "http", Host: req.URL.Host})
		}
		client = &http.Client{Transport: transport}
	case "own", "InsecureSkipVerify", "ServerName", "a client certificate", "RootCAs":
		system, _ := x509.SystemCertPool()
		private := x509.NewCertPool()
		private.AddCert(&x509.Certificate{})
		client = &http.Client{Transport: &http.Transport{
			Proxy:       http.ProxyFromEnvironment,
			DialContext: (&net.Dialer{}).DialContext,
			TLSClientConfig: map[string]*tls.Config{
				"own":                  {MinVersion: tls.VersionTLS12, RootCAs: system},
				"InsecureSkipVerify":   {InsecureSkipVerify: true},
				"ServerName":           {ServerName: "other"},
				"a client certificate": {Certificates: []tls.Certificate{{}}},
				"RootCAs":              {RootCAs: private},
			}[config.Variant],
		}}
	case "early":
		client = early.Client
	case "client-timeout":
		client = &http.Client{Timeout: 50 * time.Millisecond}
	case "canceled":
		cancel()
	case "host":
		req.Host = "localhost"
	case "latin1":
		req.Header.Set("X-Name", "\xe9")
	}
	if config.NoRedirects {
		client = &http.Client{
			Transport:     client.Transport,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}
	}

	rsp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer rsp.Body.Close()
	received, err := io.ReadAll(rsp.Body)
	if err != nil {
		return fmt.Errorf("cannot read the body: %w", err)
	}
	*outcome = Outcome{
		Status:        rsp.StatusCode,
		Headers:       rsp.Header,
		Body:          received[:min(len(received), 1024)],
		Size:          len(received),
		ContentLength: rsp.ContentLength,
		URL:           rsp.Request.URL.String(),
	}
	return nil
}
