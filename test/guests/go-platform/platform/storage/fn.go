// Package storage composes a Bucket from a provider's Go type.
package storage

import (
	"context"
	"crypto/rand"
	"encoding/json"

	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
	"github.com/crossplane/function-sdk-go/resource"
	"github.com/crossplane/function-sdk-go/response"

	"example.com/function-wasm-test/common"
	v1 "example.com/function-wasm-test/provider/apis/v1"
)

type function struct {
	fnv1.UnimplementedFunctionRunnerServiceServer

	settings common.Settings
}

// New returns the function.
func New(settings common.Settings) fnv1.FunctionRunnerServiceServer {
	return &function{settings: settings}
}

// RunFunction gives the bucket a random token if the XR is private.
func (f *function) RunFunction(_ context.Context, req *fnv1.RunFunctionRequest) (*fnv1.RunFunctionResponse, error) {
	bucket := v1.Bucket{APIVersion: "s3.example.org/v1", Kind: "Bucket"}
	bucket.Spec.Region = req.GetInput().GetFields()["region"].GetStringValue()
	bucket.Spec.Workspace = f.settings.Workspace
	spec := req.GetObserved().GetComposite().GetResource().GetFields()["spec"].GetStructValue()
	if spec.GetFields()["private"].GetBoolValue() {
		bucket.Spec.Token = rand.Text()
	}
	document, err := json.Marshal(bucket)
	if err != nil {
		return nil, err
	}
	rsp := response.To(req, response.DefaultTTL)
	rsp.Desired = &fnv1.State{Resources: map[string]*fnv1.Resource{
		"bucket": {Resource: resource.MustStructJSON(string(document))},
	}}
	return rsp, nil
}
