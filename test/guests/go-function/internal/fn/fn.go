// Package fn reports how main configured it.
package fn

import (
	"context"
	"log/slog"
	"os"

	"github.com/crossplane/function-sdk-go/logging"
	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
	"github.com/crossplane/function-sdk-go/response"
)

// FeatureGate is set by a flag.
var FeatureGate bool

// Function embeds the interface, not the usual struct.
type Function struct {
	fnv1.FunctionRunnerServiceServer

	log      logging.Logger
	settings map[string]string
}

// New is the only way to get a usable Function.
func New(log logging.Logger, region, registered string) *Function {
	return &Function{log: log, settings: map[string]string{"region": region, "registered": registered}}
}

// Close makes the Function unusable.
func (f *Function) Close() { f.settings = nil }

// RunFunction reads the file that its config names, if any.
func (f *Function) RunFunction(_ context.Context, req *fnv1.RunFunctionRequest) (*fnv1.RunFunctionResponse, error) {
	f.log.Info("an info line", "logr", logrSecret{"hunter2"}, "slog", slogSecret{"hunter2"})
	f.log.Debug("a debug line")
	rsp := response.To(req, response.DefaultTTL)
	if file := req.GetInput().GetFields()["file"].GetStringValue(); file != "" {
		_, err := os.ReadFile(file)
		response.Fatal(rsp, err)
		return rsp, nil
	}
	if file := req.GetInput().GetFields()["optional"].GetStringValue(); file != "" {
		if text, err := os.ReadFile(file); err == nil {
			f.settings["region"] = string(text)
		}
	}
	response.Normalf(rsp, "%s %s feature=%t", f.settings["region"], f.settings["registered"], FeatureGate)
	return rsp, nil
}

type logrSecret struct{ Password string }

func (logrSecret) MarshalLog() any { return "***" }

type slogSecret struct{ Password string }

func (slogSecret) LogValue() slog.Value { return slog.GroupValue(slog.String("password", "***")) }
