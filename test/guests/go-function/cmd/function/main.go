// A container function whose behaviour depends on everything that main does.
package main

import (
	"flag"

	"github.com/crossplane/function-sdk-go"

	"example.com/function-greeter/internal/fn"
	"example.com/function-greeter/internal/server"
)

var registered = "nothing"

func main() {
	debug := flag.Bool("debug", false, "")
	region := flag.String("region", "default-region", "")
	flag.BoolVar(&fn.FeatureGate, "feature", false, "")
	flag.Parse()

	log, err := function.NewLogger(*debug)
	if err != nil {
		panic(err)
	}
	f := fn.New(log, *region, registered)
	defer f.Close()
	if err := server.Run(f); err != nil {
		panic(err)
	}
}
