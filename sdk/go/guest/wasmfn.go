// Package wasmfn makes a function that is written with function-sdk-go a WebAssembly module, and has what such
// functions need and the SDK lacks. All but the module itself works natively, too, as in unit tests.
package wasmfn

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"

	"google.golang.org/protobuf/types/known/structpb"

	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
)

var function fnv1.FunctionRunnerServiceServer

// Run makes fn what the module runs. Call it in an init function, since a module's main is never called.
//
// The Input that fn gets is the config of its step in the Composition, so that request.GetInput reads it as it does
// where the function has a container of its own. An error that fn returns ends the pipeline and is shown on the
// composite resource, and so is a panic.
func Run(fn fnv1.FunctionRunnerServiceServer, options ...Option) {
	function = fn
	for _, apply := range options {
		apply()
	}
}

// answer takes the bytes of a request and returns those of its response.
func answer(request []byte) ([]byte, error) {
	if function == nil {
		return nil, errors.New("the module runs nothing: call wasmfn.Run or wasmfn.Main in an init function, and build with ./build")
	}
	req, err := decodeRequest(request)
	if err != nil {
		return nil, fmt.Errorf("cannot read the request: %w", err)
	}
	req.Input = config(req.GetInput())

	ctx, cancel := context.WithCancel(context.Background())
	rsp, err := function.RunFunction(ctx, req)
	if err != nil {
		// Without a TTL, as no error is kept that a server returns.
		rsp = &fnv1.RunFunctionResponse{
			Meta:    &fnv1.ResponseMeta{Tag: req.GetMeta().GetTag()},
			Desired: req.GetDesired(),
			Context: req.GetContext(),
			Results: []*fnv1.Result{{Severity: fnv1.Severity_SEVERITY_FATAL, Message: err.Error()}},
		}
	}
	for _, result := range rsp.GetResults() {
		if result.GetSeverity() != fnv1.Severity_SEVERITY_NORMAL && isFileError(result.GetMessage()) {
			result.Message += " (a module has no files, except a granted /tmp: embed them with go:embed)"
		}
	}
	response, err := encodeResponse(rsp)
	// As in a gRPC server, the context ends with the call.
	cancel()
	runGoroutines()
	return response, err
}

// finalYields is a limit, because some goroutines never block.
const finalYields = 32

// runGoroutines runs the goroutines and timers that are ready. A module has one thread, so they may not have started
// yet. In a server they would have, and a panic in one of them would fail the call.
func runGoroutines() {
	for range finalYields {
		runtime.Gosched()
	}
}

// isFileError reports whether a message contains an error that WASI returns for a path outside its file system.
func isFileError(message string) bool {
	return strings.Contains(message, ": No such file or directory") || strings.Contains(message, ": Bad file number")
}

// config returns what a step has in its config. An Input that is not function-wasm's is a config itself.
func config(input *structpb.Struct) *structpb.Struct {
	fields := input.GetFields()
	if !strings.HasPrefix(fields["apiVersion"].GetStringValue(), "wasm.fn.crossplane.io/") {
		return input
	}
	return fields["config"].GetStructValue()
}
