package wasmfn

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"

	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
)

type runFunc func(*fnv1.RunFunctionRequest) (*fnv1.RunFunctionResponse, error)

type server struct {
	fnv1.UnimplementedFunctionRunnerServiceServer

	run runFunc
}

func (s server) RunFunction(_ context.Context, req *fnv1.RunFunctionRequest) (*fnv1.RunFunctionResponse, error) {
	return s.run(req)
}

func TestRun(t *testing.T) {
	req := requestWith(t, `{"apiVersion": "wasm.fn.crossplane.io/v1", "kind": "Input", "config": {"example": "a"}}`)
	req.Meta = &fnv1.RequestMeta{Tag: "tag"}
	req.Desired = &fnv1.State{Resources: map[string]*fnv1.Resource{"bucket": {}}}

	cases := map[string]struct {
		run  runFunc
		want *fnv1.RunFunctionResponse
	}{
		"ConfigIsTheInput": {
			run: func(req *fnv1.RunFunctionRequest) (*fnv1.RunFunctionResponse, error) {
				return &fnv1.RunFunctionResponse{Context: req.GetInput()}, nil
			},
			want: &fnv1.RunFunctionResponse{Context: requestWith(t, `{"example": "a"}`).GetInput()},
		},
		"ErrorIsAResult": {
			run: func(*fnv1.RunFunctionRequest) (*fnv1.RunFunctionResponse, error) {
				return nil, errors.New("no region")
			},
			want: &fnv1.RunFunctionResponse{
				Meta:    &fnv1.ResponseMeta{Tag: "tag"},
				Desired: req.GetDesired(),
				Results: []*fnv1.Result{{Severity: fnv1.Severity_SEVERITY_FATAL, Message: "no region"}},
			},
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			Run(server{run: tc.run})
			request, err := proto.Marshal(req)
			if err != nil {
				t.Fatal(err)
			}
			response, err := answer(request)
			if err != nil {
				t.Fatal(err)
			}
			got := &fnv1.RunFunctionResponse{}
			if err := proto.Unmarshal(response, got); err != nil {
				t.Fatal(err)
			}
			if !proto.Equal(got, tc.want) {
				t.Errorf("got %v, want %v", got, tc.want)
			}
		})
	}
}
