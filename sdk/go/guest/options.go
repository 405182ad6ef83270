package wasmfn

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"unicode/utf16"

	"google.golang.org/protobuf/encoding/protojson"

	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
)

// An Option configures the module or its snapshot. The runtime starts a module once, and begins every call with a copy of
// that state.
type Option func()

var (
	warmUpJSON         []byte
	snapshotWithGrants bool
)

// WarmUp sets a sample RunFunctionRequest, in JSON. The runtime sends it before it takes the snapshot, so that calls do
// not repeat the function's lazy initialization. The sample is published with the module: put no secrets in it.
func WarmUp(request []byte) Option {
	return func() { warmUpJSON = request }
}

// warmUpRequest returns the encoded sample, which is empty if there is none.
func warmUpRequest() ([]byte, error) {
	if warmUpJSON == nil {
		return nil, nil
	}
	req := &fnv1.RunFunctionRequest{}
	if err := protojson.Unmarshal(asUTF8(warmUpJSON), req); err != nil {
		return nil, fmt.Errorf("wasmfn.WarmUp: expected a RunFunctionRequest in JSON: %w", err)
	}
	return deterministic.Marshal(req)
}

// asUTF8 decodes the UTF-16 that Windows PowerShell writes, and removes a byte order mark.
func asUTF8(text []byte) []byte {
	if bytes.HasPrefix(text, []byte{0xff, 0xfe}) {
		units := make([]uint16, len(text)/2)
		for i := range units {
			units[i] = binary.LittleEndian.Uint16(text[2*i:])
		}
		text = []byte(string(utf16.Decode(units)))
	}
	return bytes.TrimPrefix(text, []byte("\ufeff"))
}
