package wasmfn

import (
	"strings"
	"testing"

	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
	"github.com/crossplane/function-sdk-go/resource"
)

func TestGeneratedName(t *testing.T) {
	long := strings.Repeat("a", 63)
	cases := map[string]struct{ label, observed, want string }{
		"NoLabel":   {want: "shop-c14236fce3d0"},
		"Label":     {label: "root", want: "root-c14236fce3d0"},
		"LongLabel": {label: long, want: long[:50] + "-c14236fce3d0"},
		"Observed":  {observed: "restored", want: "restored"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			xr := resource.MustStructJSON(`{"metadata": {"name": "shop", "uid": "0fcde164-eaed-483f-8010-81ea6b6dc699",
				"labels": {"crossplane.io/composite": "` + tc.label + `"}}}`)
			observed := resource.MustStructJSON(`{"metadata": {"name": "` + tc.observed + `"}}`)
			req := &fnv1.RunFunctionRequest{Observed: &fnv1.State{
				Composite: &fnv1.Resource{Resource: xr},
				Resources: map[string]*fnv1.Resource{"hook-a": {Resource: observed}},
			}}
			if got := GeneratedName(req, "hook-a"); got != tc.want {
				t.Errorf("got %s, want %s", got, tc.want)
			}
		})
	}
}
