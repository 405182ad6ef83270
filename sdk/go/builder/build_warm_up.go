//go:build ignore

// The build adds the SDK's resource helpers to the built-in warm-up, but only if the function links them anyway.

package main

import (
	"path/filepath"
	"slices"
)

const (
	resourcePackage = "github.com/crossplane/function-sdk-go/resource"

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
)

func (b *builder) addSDKWarmUp(o overlay, packages []goPackage) error {
	adapter := slices.IndexFunc(packages, goPackage.isAdapter)
	if _, isLinked := packageNames(packages)[resourcePackage]; adapter < 0 || !isLinked {
		return nil
	}
	return b.replace(o, filepath.Join(packages[adapter].Dir, "warm_up_sdk.go"), []byte(sdkWarmUp))
}
