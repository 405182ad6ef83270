package wasmfn

import (
	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
)

var (
	mainFunc  func()
	mainArgs  []string
	debugLogs bool
	serving   = make(chan struct{})
)

// Main makes the module run main when it starts, as a container does. The function that main passes to the SDK's Serve
// handles the requests. Call Main in an init function, instead of Run, and build with ./build.
func Main(main func(), options ...Option) {
	mainFunc = main
	for _, apply := range options {
		apply()
	}
}

// Args sets the command-line arguments for Main, such as those in the container's DeploymentRuntimeConfig.
func Args(args ...string) Option {
	return func() { mainArgs = args }
}

// Debug enables debug logs. They cost time in every call, and may contain secrets.
func Debug() Option {
	return func() { debugLogs = true }
}

// Serve replaces the SDK's Serve in a module; see overlay.go. The runtime is the server, so the options are ignored. It
// never returns, so that main's deferred calls do not run.
func Serve[ServeOption any](fn fnv1.FunctionRunnerServiceServer, _ ...ServeOption) error {
	function = fn
	close(serving)
	select {}
}
