package wasmfn

import (
	"cmp"
	"crypto/sha256"
	"fmt"

	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
	"google.golang.org/protobuf/types/known/structpb"
)

// GeneratedName returns the metadata.name of a composed resource that sets no name, even before it exists. resourceName
// is its key in the desired state. Use it to refer to another resource: if you wait until that one is observed,
// Crossplane deletes what you omit.
func GeneratedName(req *fnv1.RunFunctionRequest, resourceName string) string {
	// Crossplane never renames an object, and the XR's UID changes when it is restored.
	if name := metadataOf(req.GetObserved().GetResources()[resourceName])["name"].GetStringValue(); name != "" {
		return name
	}
	xr := metadataOf(req.GetObserved().GetComposite())
	label := xr["labels"].GetStructValue().GetFields()["crossplane.io/composite"]
	digest := sha256.Sum256([]byte(xr["uid"].GetStringValue() + resourceName))
	return fmt.Sprintf("%.50s-%x", cmp.Or(label.GetStringValue(), xr["name"].GetStringValue()), digest[:6])
}

func metadataOf(resource *fnv1.Resource) map[string]*structpb.Value {
	return resource.GetResource().GetFields()["metadata"].GetStructValue().GetFields()
}
