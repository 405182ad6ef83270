// Package common starts every function of a platform.
package common

import (
	"flag"
	"os"
	"reflect"

	"github.com/crossplane/function-sdk-go"
	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
)

// Settings are read once, by their tags, as command-line libraries do.
type Settings struct {
	Workspace string `env:"WORKSPACE"`
}

// Serve parses the arguments and the environment, and serves the function that create returns.
func Serve(args []string, create func(Settings) fnv1.FunctionRunnerServiceServer) error {
	flags := flag.NewFlagSet("function", flag.ExitOnError)
	address := flags.String("address", ":9443", "")
	insecure := flags.Bool("insecure", false, "")
	if err := flags.Parse(args); err != nil {
		return err
	}
	var settings Settings
	fields := reflect.ValueOf(&settings).Elem()
	for index := range fields.NumField() {
		fields.Field(index).SetString(os.Getenv(fields.Type().Field(index).Tag.Get("env")))
	}
	return function.Serve(create(settings), function.Listen("tcp", *address), function.Insecure(*insecure))
}
