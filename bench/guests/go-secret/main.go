package main

import (
	"context"
	"log"
	"os"

	function "github.com/crossplane/function-sdk-go"
	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
)

// readToken reads the variable that READ names, if READ_IN is this phase. One module can then serve every comparison.
func readToken(phase string) {
	if os.Getenv("READ_IN") == phase && os.Getenv(os.Getenv("READ")) == "" {
		log.Fatal("the token is missing")
	}
}

type tokenReader struct{ *Function }

func (r tokenReader) RunFunction(ctx context.Context, req *fnv1.RunFunctionRequest) (*fnv1.RunFunctionResponse, error) {
	readToken("every call")
	// The warm-up request has no observed resources.
	if len(req.GetObserved().GetResources()) > 0 {
		readToken("call")
	}
	return r.Function.RunFunction(ctx, req)
}

func main() {
	readToken("main")
	logger, err := function.NewLogger(false)
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(function.Serve(tokenReader{&Function{log: logger}}))
}
