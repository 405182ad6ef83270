package wasmfn

import (
	"testing"

	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
	"github.com/crossplane/function-sdk-go/resource"
)

func TestReadiness(t *testing.T) {
	cases := map[string]struct {
		status string
		want   resource.Ready
	}{
		"Ready":        {`{"conditions": [{"type": "Synced", "status": "False"}, {"type": "Ready", "status": "True"}]}`, resource.ReadyTrue},
		"Creating":     {`{"conditions": [{"type": "Synced", "status": "True"}, {"type": "Ready", "status": "False"}]}`, resource.ReadyFalse},
		"Unknown":      {`{"conditions": [{"type": "Ready", "status": "Unknown"}]}`, resource.ReadyFalse},
		"NoConditions": {`{}`, resource.ReadyFalse},
		"Malformed":    {`{"conditions": ["Ready", null]}`, resource.ReadyFalse},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			req := &fnv1.RunFunctionRequest{Observed: &fnv1.State{Resources: map[string]*fnv1.Resource{
				"bucket": {Resource: resource.MustStructJSON(`{"status": ` + tc.status + `}`)},
			}}}
			if got := Readiness(req, "bucket"); got != tc.want {
				t.Errorf("Readiness: got %s, want %s", got, tc.want)
			}
			if got := ReadyIfObserved(req, "bucket"); got != resource.ReadyTrue {
				t.Errorf("ReadyIfObserved: got %s, want True", got)
			}
		})
	}
}

func TestReadinessOfUnobservedResource(t *testing.T) {
	req := &fnv1.RunFunctionRequest{}
	if got := Readiness(req, "bucket"); got != resource.ReadyFalse {
		t.Errorf("Readiness: got %s, want False", got)
	}
	if got := ReadyIfObserved(req, "bucket"); got != resource.ReadyFalse {
		t.Errorf("ReadyIfObserved: got %s, want False", got)
	}
}
