package main

import (
	"context"
	"testing"

	"github.com/go-logr/logr/testr"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/crossplane/function-sdk-go/logging"
	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
	"github.com/crossplane/function-sdk-go/resource"
	"github.com/crossplane/function-sdk-go/response"
)

func TestRunFunction(t *testing.T) {
	xr := &fnv1.Resource{
		Resource: resource.MustStructJSON(`{
			"apiVersion": "example.crossplane.io/v1",
			"kind": "Greeting",
			"metadata": {"name": "world"}
		}`),
	}
	meta := &fnv1.ResponseMeta{Tag: "a", Ttl: durationpb.New(response.DefaultTTL)}

	cases := map[string]struct {
		reason string
		// What the step in the Composition has in config.
		config   string
		observed map[string]*fnv1.Resource
		desired  *fnv1.State
		want     *fnv1.RunFunctionResponse
	}{
		"Greets": {
			reason: "Without config the function greets with its default. The ConfigMap is not ready before it exists.",
			config: `{}`,
			want: &fnv1.RunFunctionResponse{
				Meta: meta,
				Desired: &fnv1.State{Resources: map[string]*fnv1.Resource{
					"greeting": {
						Resource: resource.MustStructJSON(`{
							"apiVersion": "v1",
							"kind": "ConfigMap",
							"metadata": {"namespace": "default", "labels": {"app.kubernetes.io/managed-by": "function-wasm"}},
							"data": {"greeting": "hello, world"}
						}`),
						Ready: fnv1.Ready_READY_FALSE,
					},
				}},
			},
		},
		"Labels": {
			reason: "What earlier steps desire stays, and gets the labels too. The observed ConfigMap is ready.",
			config: `{"greeting": "good morning", "labels": {"team": "platform"}}`,
			observed: map[string]*fnv1.Resource{
				"greeting": {Resource: resource.MustStructJSON(`{"apiVersion": "v1", "kind": "ConfigMap"}`)},
			},
			desired: &fnv1.State{Resources: map[string]*fnv1.Resource{
				"bucket": {
					Resource: resource.MustStructJSON(`{
						"apiVersion": "example.org/v1",
						"kind": "Bucket",
						"metadata": {"labels": {"tier": "gold"}},
						"spec": {"region": "eu-west-1"}
					}`),
					Ready: fnv1.Ready_READY_FALSE,
				},
			}},
			want: &fnv1.RunFunctionResponse{
				Meta: meta,
				Desired: &fnv1.State{Resources: map[string]*fnv1.Resource{
					"bucket": {
						Resource: resource.MustStructJSON(`{
							"apiVersion": "example.org/v1",
							"kind": "Bucket",
							"metadata": {"labels": {
								"app.kubernetes.io/managed-by": "function-wasm",
								"team": "platform",
								"tier": "gold"
							}},
							"spec": {"region": "eu-west-1"}
						}`),
						Ready: fnv1.Ready_READY_FALSE,
					},
					"greeting": {
						Resource: resource.MustStructJSON(`{
							"apiVersion": "v1",
							"kind": "ConfigMap",
							"metadata": {"namespace": "default", "labels": {
								"app.kubernetes.io/managed-by": "function-wasm",
								"team": "platform"
							}},
							"data": {"greeting": "good morning, world"}
						}`),
						Ready: fnv1.Ready_READY_TRUE,
					},
				}},
			},
		},
		"WrongConfig": {
			reason: "A config that is not right ends the pipeline.",
			config: `{"greeting": 7}`,
			want: &fnv1.RunFunctionResponse{
				Meta: meta,
				Results: []*fnv1.Result{{
					Severity: fnv1.Severity_SEVERITY_FATAL,
					Message:  "cannot read the config: json: cannot unmarshal number into Go struct field Config.greeting of type string",
					Target:   fnv1.Target_TARGET_COMPOSITE.Enum(),
				}},
			},
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			f := &Function{log: logging.NewLogrLogger(testr.New(t))}
			rsp, err := f.RunFunction(context.Background(), &fnv1.RunFunctionRequest{
				Meta:     &fnv1.RequestMeta{Tag: "a"},
				Input:    resource.MustStructJSON(tc.config),
				Observed: &fnv1.State{Composite: xr, Resources: tc.observed},
				Desired:  tc.desired,
			})
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tc.want, rsp, protocmp.Transform()); diff != "" {
				t.Errorf("%s\nf.RunFunction(...): -want, +got:\n%s", tc.reason, diff)
			}
		})
	}
}

func TestNamespace(t *testing.T) {
	// The namespace of the XR, else of its claim.
	for want, metadata := range map[string]string{
		"team-a": `{"name": "world", "namespace": "team-a"}`,
		"team-b": `{"name": "world"}`,
		"team-c": `{"name": "world", "labels": {"crossplane.io/claim-namespace": "team-c"}}`,
	} {
		xr := resource.MustStructJSON(`{
			"apiVersion": "example.crossplane.io/v1",
			"kind": "Greeting",
			"metadata": ` + metadata + `,
			"spec": {"claimRef": {"namespace": "team-b"}}
		}`)

		f := &Function{log: logging.NewLogrLogger(testr.New(t))}
		rsp, err := f.RunFunction(context.Background(), &fnv1.RunFunctionRequest{
			Observed: &fnv1.State{Composite: &fnv1.Resource{Resource: xr}},
		})
		if err != nil {
			t.Fatal(err)
		}

		configMap := rsp.GetDesired().GetResources()["greeting"].GetResource()
		got := configMap.GetFields()["metadata"].GetStructValue().GetFields()["namespace"].GetStringValue()
		if got != want {
			t.Errorf("XR with metadata %s: got namespace %q, want %q", metadata, got, want)
		}
	}
}
