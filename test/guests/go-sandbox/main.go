// A function that handles every error. A request names a case, and so do the variables STARTUP, MAIN and WARM_UP.
package main

import (
	"fmt"
	"os"
	"strings"

	"example.com/fn/wasmfn"
)

// kept is the result of the case that ran at startup or during the warm-up.
var kept any = "nothing"

func init() {
	wasmfn.Respond = respond
	if name := os.Getenv("STARTUP"); name != "" {
		go func() { kept = run(name) }()
	}
	if name := os.Getenv("MAIN"); name != "" {
		wasmfn.RunMain(func() { kept = run(name) })
	}
}

func respond(request string) string {
	if request == "kept" {
		return fmt.Sprint(kept)
	}
	if name := os.Getenv("WARM_UP"); name != "" && strings.HasSuffix(request, "sample") {
		kept = run(name)
	}
	return fmt.Sprint(run(request))
}

func main() {}
