package wasmfn

import (
	"encoding/json"

	"google.golang.org/protobuf/encoding/protojson"

	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
)

// The samples have every kind of value, and the messages that most calls use.
const (
	sampleState = `{"composite": {
		"connectionDetails": {"key": "YQ=="},
		"resource": {
			"spec": {"list": ["a", 1.5, true, null]},
			"status": {"conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z"}]}
		}
	}}`
	sampleRequest = `{
		"meta": {"tag": "a"},
		"observed": ` + sampleState + `,
		"credentials": {"a": {"credentialData": {"data": {"key": "YQ=="}}}}
	}`
	sampleResponse = `{
		"meta": {"tag": "a", "ttl": "60s"},
		"results": [{"severity": "SEVERITY_NORMAL", "message": "a"}],
		"conditions": [{"type": "A", "status": "STATUS_CONDITION_TRUE", "reason": "A"}],
		"requirements": {"extraResources": {"a": {"kind": "A", "matchLabels": {"labels": {"a": "a"}}}}}
	}`
)

// warmUpSDK is replaced if the function uses the SDK's resource package; see build_warm_up.go.
var warmUpSDK = func(*fnv1.Resource) {}

// warmUpLibraries does the first-use work of protobuf, JSON and the SDK, so that calls do not repeat it. Unlike a warm-up
// request, it runs none of the function's code, which often panics or returns early on a request that it does not expect.
// An error only leaves some of that work to the calls.
func warmUpLibraries() {
	req, rsp := &fnv1.RunFunctionRequest{}, &fnv1.RunFunctionResponse{}
	// An older SDK lacks some of the fields.
	lenient := protojson.UnmarshalOptions{DiscardUnknown: true}
	_ = lenient.Unmarshal([]byte(sampleRequest), req)
	_ = lenient.Unmarshal([]byte(sampleResponse), rsp)
	encoded, _ := deterministic.Marshal(req)
	_, _ = decodeRequest(encoded)
	_, _ = encodeResponse(rsp)

	composite := req.GetObserved().GetComposite()
	document, _ := protojson.Marshal(composite.GetResource())
	var object map[string]any
	_ = json.Unmarshal(document, &object)
	// A log line has these types too.
	_, _ = json.Marshal([]any{object, json.RawMessage(document), map[string]string{}, []string{}, int64(1), 1})
	warmUpSDK(composite)
	warmUpTypes()
}
