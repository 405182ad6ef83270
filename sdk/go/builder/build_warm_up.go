//go:build ignore

// The build adds the SDK's resource helpers and JSON library to the built-in warm-up, but only if the function links them anyway.

package main

import (
	"path/filepath"
	"slices"
)

const (
	resourcePackage = "github.com/crossplane/function-sdk-go/resource"
	sdkJSONPackage  = "github.com/go-json-experiment/json"

	sdkWarmUp = `package wasmfn

import (
	"encoding/json"

	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
	"` + resourcePackage + `"
)

func init() {
	warmUpSDK = func(sample *fnv1.Resource) {
		object := resource.NewDesiredComposed().Resource
		_ = resource.AsObject(sample.GetResource(), object)
		object.SetAPIVersion("v1")
		object.SetKind("Sample")
		object.SetConditions(object.GetCondition("Ready"))
		document, _ := json.Marshal(object)
		_ = json.Unmarshal(document, object)
	}
}
`

	sdkJSONWarmUp = `package wasmfn

import "` + sdkJSONPackage + `"

func init() {
	unmarshalWithSDK = func(document []byte, target any) { _ = json.Unmarshal(document, target) }
}
`
)

func (b *builder) addSDKWarmUp(o overlay, packages []goPackage) error {
	adapter := slices.IndexFunc(packages, goPackage.isAdapter)
	names := packageNames(packages)
	if adapter < 0 || names[resourcePackage] == "" {
		return nil
	}
	// With -mod=mod, importing an indirect dependency would make Go rewrite go.mod.
	if names[sdkJSONPackage] != "" && b.flags["mod"] != "mod" {
		if err := b.replace(o, filepath.Join(packages[adapter].Dir, "warm_up_sdk_json.go"), []byte(sdkJSONWarmUp)); err != nil {
			return err
		}
	}
	return b.replace(o, filepath.Join(packages[adapter].Dir, "warm_up_sdk.go"), []byte(sdkWarmUp))
}
