package wasmfn

import (
	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
	"github.com/crossplane/function-sdk-go/resource"
)

// Readiness returns ReadyTrue if a composed resource is observed and has the condition Ready=True, and otherwise
// ReadyFalse, which makes the XR wait for it. resourceName is its key in the desired state.
func Readiness(req *fnv1.RunFunctionRequest, resourceName string) resource.Ready {
	observed := req.GetObserved().GetResources()[resourceName].GetResource()
	status := observed.GetFields()["status"].GetStructValue()
	for _, condition := range status.GetFields()["conditions"].GetListValue().GetValues() {
		fields := condition.GetStructValue().GetFields()
		if fields["type"].GetStringValue() == "Ready" && fields["status"].GetStringValue() == "True" {
			return resource.ReadyTrue
		}
	}
	return resource.ReadyFalse
}

// ReadyIfObserved is [Readiness] for kinds without conditions, such as ConfigMap and Secret: they are ready once they
// exist.
func ReadyIfObserved(req *fnv1.RunFunctionRequest, resourceName string) resource.Ready {
	if _, isObserved := req.GetObserved().GetResources()[resourceName]; isObserved {
		return resource.ReadyTrue
	}
	return resource.ReadyFalse
}
