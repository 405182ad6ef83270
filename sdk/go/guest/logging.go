package wasmfn

import "github.com/crossplane/function-sdk-go/logging"

// Logger returns a logger for the function. In a module it writes to the runtime's log, and drops debug lines unless the
// Debug option is set. Elsewhere it writes to stderr.
func Logger() logging.Logger {
	return newLogger()
}

// NewLogger replaces the SDK's NewLogger in a module.
func NewLogger(debug bool) (logging.Logger, error) {
	debugLogs = debugLogs || debug
	return Logger(), nil
}
