// Package main composes a resource from generated models, as the functions of a Crossplane project do.
package main

import (
	"context"
	"encoding/json"

	"github.com/crossplane/function-sdk-go/logging"
	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
	"github.com/crossplane/function-sdk-go/request"
	"github.com/crossplane/function-sdk-go/resource"
	"github.com/crossplane/function-sdk-go/response"
)

// Function composes one Account. The benchmark generates that type and XR in models.go.
type Function struct {
	fnv1.UnimplementedFunctionRunnerServiceServer

	log logging.Logger
}

// RunFunction panics on the built-in warm-up request, as real functions do that rely on their XRD's required fields.
func (f *Function) RunFunction(_ context.Context, req *fnv1.RunFunctionRequest) (*fnv1.RunFunctionResponse, error) {
	f.log.Info("composing", "tag", req.GetMeta().GetTag())
	observed, err := request.GetObservedCompositeResource(req)
	if err != nil {
		return nil, err
	}
	var xr XR
	if err := copyAsJSON(observed.Resource, &xr); err != nil {
		return nil, err
	}
	existing, err := request.GetObservedComposedResources(req)
	if err != nil {
		return nil, err
	}
	desired, err := request.GetDesiredComposedResources(req)
	if err != nil {
		return nil, err
	}

	name, kind := "account-"+*xr.Spec.Region, "Account"
	desired["account"] = resource.NewDesiredComposed()
	if err := copyAsJSON(&Account{Kind: &kind, Metadata: &Metadata{Name: &name}}, desired["account"].Resource); err != nil {
		return nil, err
	}
	for key, composed := range desired {
		composed.Resource.SetLabels(map[string]string{"app.kubernetes.io/managed-by": "function-wasm"})
		if current, exists := existing[key]; exists && current.Resource.GetCondition("Ready").Status == "True" {
			composed.Ready = resource.ReadyTrue
		}
	}
	rsp := response.To(req, response.DefaultTTL)
	response.ConditionTrue(rsp, "Composed", "Success")
	return rsp, response.SetDesiredComposedResources(rsp, desired)
}

func copyAsJSON(source, target any) error {
	document, err := json.Marshal(source)
	if err != nil {
		return err
	}
	return json.Unmarshal(document, target)
}
