// Package wasmfn replaces the adapter's files that need the SDK, so that the module compiles in seconds. The test adds the
// other files. A request and its result are plain text.
package wasmfn

import (
	"encoding/binary"
	"unsafe"
)

// Respond handles a request.
var Respond func(request string) string

var (
	snapshotWithGrants bool
	pinned             [][]byte
	mainFunc           func()
	mainArgs           []string
	serving            = make(chan struct{})
)

// RunMain runs setup as the part of main that precedes Serve.
func RunMain(setup func()) {
	mainFunc = func() {
		setup()
		close(serving)
		select {}
	}
	StartMain()
}

// warmUpRequest returns a request with only meta.tag.
func warmUpRequest() ([]byte, error) {
	return []byte(field(0x0a, field(0x0a, "sample"))), nil
}

func field(tag byte, content string) string {
	return string(binary.AppendUvarint([]byte{tag}, uint64(len(content)))) + content
}

//go:wasmimport wasmfn log
func wasmfnLog(level uint32, line unsafe.Pointer, size uint32)

//go:wasmexport wasmfn_alloc
func wasmfnAlloc(size uint32) *byte {
	pinned = append(pinned, make([]byte, size+1))
	return &pinned[len(pinned)-1][0]
}

//go:wasmexport wasmfn_run
func wasmfnRun(request *byte, size uint32) uint64 {
	continueStartup()
	// RunFunctionResponse.results[0] = {severity: NORMAL, message}
	response := field(0x1a, "\x08\x03"+field(0x12, Respond(unsafe.String(request, size))))
	return uint64(uintptr(unsafe.Pointer(unsafe.StringData(response))))<<32 | uint64(len(response))
}

func warmUpLibraries() {}
