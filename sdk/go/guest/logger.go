//go:build !wasip1

package wasmfn

import "github.com/crossplane/function-sdk-go/logging"

func newLogger() logging.Logger {
	log, err := logging.NewLogger(true)
	if err != nil {
		return logging.NewNopLogger()
	}
	return log
}
