// Package main is greeter, a Crossplane composition function.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"

	"github.com/crossplane/function-sdk-go/errors"
	"github.com/crossplane/function-sdk-go/logging"
	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
	"github.com/crossplane/function-sdk-go/request"
	"github.com/crossplane/function-sdk-go/resource"
	"github.com/crossplane/function-sdk-go/response"
)

// Config is what a Composition may set in the step's config. wasmfn.yaml has its schema.
type Config struct {
	Greeting string            `json:"greeting"`
	Labels   map[string]string `json:"labels"`
}

// Function greets composite resources.
type Function struct {
	fnv1.UnimplementedFunctionRunnerServiceServer

	log logging.Logger
}

// RunFunction composes a ConfigMap that greets the composite resource, and labels everything desired.
func (f *Function) RunFunction(_ context.Context, req *fnv1.RunFunctionRequest) (*fnv1.RunFunctionResponse, error) {
	rsp := response.To(req, response.DefaultTTL)

	config, err := configOf(req)
	if err != nil {
		response.Fatal(rsp, errors.Wrap(err, "cannot read the config"))
		return rsp, nil
	}

	xr, err := request.GetObservedCompositeResource(req)
	if err != nil {
		response.Fatal(rsp, errors.Wrap(err, "cannot get the observed composite resource"))
		return rsp, nil
	}
	name := xr.Resource.GetName()
	if name == "" {
		response.Fatal(rsp, errors.New("the observed composite resource has no metadata.name"))
		return rsp, nil
	}

	// What earlier steps desire stays desired: what is missing from a response is deleted.
	desired, err := request.GetDesiredComposedResources(req)
	if err != nil {
		response.Fatal(rsp, errors.Wrap(err, "cannot get the desired composed resources"))
		return rsp, nil
	}

	greeting := resource.NewDesiredComposed()
	greeting.Resource.SetAPIVersion("v1")
	greeting.Resource.SetKind("ConfigMap")
	greeting.Resource.SetNamespace(namespaceOf(xr))
	if err := greeting.Resource.SetString("data.greeting", config.Greeting+", "+name); err != nil {
		response.Fatal(rsp, errors.Wrap(err, "cannot set the greeting"))
		return rsp, nil
	}
	// A ConfigMap is ready once it exists. For a managed resource, check its observed Ready condition instead.
	greeting.Ready = resource.ReadyFalse
	if _, isObserved := req.GetObserved().GetResources()["greeting"]; isObserved {
		greeting.Ready = resource.ReadyTrue
	}
	desired["greeting"] = greeting

	for _, composed := range desired {
		labels := composed.Resource.GetLabels()
		if labels == nil {
			labels = map[string]string{}
		}
		maps.Copy(labels, config.Labels)
		labels["app.kubernetes.io/managed-by"] = "function-wasm"
		composed.Resource.SetLabels(labels)
	}

	if err := response.SetDesiredComposedResources(rsp, desired); err != nil {
		response.Fatal(rsp, errors.Wrap(err, "cannot set the desired composed resources"))
		return rsp, nil
	}

	f.log.Info("greeted", "composite", name)
	return rsp, nil
}

// configOf decodes the function's input, which in a module is the step's config.
func configOf(req *fnv1.RunFunctionRequest) (Config, error) {
	config := Config{Greeting: "hello"}
	document, err := json.Marshal(req.GetInput().AsMap())
	if err != nil {
		return config, err
	}
	err = json.Unmarshal(document, &config)
	return config, err
}

// namespaceOf returns the namespace for composed resources: the XR's, else its claim's, else "default".
// Crossplane sets one only for a namespaced XR, and cannot apply a namespaced resource without it.
func namespaceOf(xr *resource.Composite) string {
	// A nested XR has the claim's label, but no claimRef.
	label := xr.Resource.GetLabels()["crossplane.io/claim-namespace"]
	// The error means that there is no claimRef.
	claim, _ := xr.Resource.GetString("spec.claimRef.namespace")
	return cmp.Or(xr.Resource.GetNamespace(), label, claim, "default")
}
