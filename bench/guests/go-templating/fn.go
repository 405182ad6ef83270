// Package main is a heavier function for the benchmark. Like the templating functions in common use, it converts the whole
// request to JSON, renders YAML with text/template, and converts each document back.
package main

import (
	"context"
	"encoding/json"
	"strings"
	"text/template"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/structpb"
	"sigs.k8s.io/yaml"

	"github.com/crossplane/function-sdk-go/logging"
	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
	"github.com/crossplane/function-sdk-go/response"
)

const source = `
{{- define "labels" }}
  labels:
    app.kubernetes.io/managed-by: function-wasm
    {{- range $name, $value := . }}
    {{ $name }}: {{ json $value }}
    {{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  annotations: {name: greeting}
  {{- template "labels" .input.labels }}
data:
  greeting: {{ printf "%s, %s" .input.greeting .observed.composite.resource.metadata.name | json }}
{{- range $name, $desired := .desired.resources }}
---
apiVersion: {{ $desired.resource.apiVersion }}
kind: {{ $desired.resource.kind }}
metadata:
  annotations: {name: {{ json $name }}}
  {{- template "labels" $.input.labels }}
spec:
  forProvider:
    region: {{ $.observed.composite.resource.spec.region | json }}
    engine: postgres
    instanceClass: db.m6g.large
    {{- with index $.observed.resources $name }}
    allocatedStorage: {{ .resource.status.atProvider.allocatedStorage }}
    tags: {{ json .resource.status.atProvider.tags }}
    {{- end }}
  providerConfigRef:
    kind: ClusterProviderConfig
    name: default
{{- end }}
`

// Function renders source.
type Function struct {
	fnv1.UnimplementedFunctionRunnerServiceServer

	log logging.Logger
}

// RunFunction replaces the desired resources with the rendered ones.
func (f *Function) RunFunction(_ context.Context, req *fnv1.RunFunctionRequest) (*fnv1.RunFunctionResponse, error) {
	rendered, err := render(req)
	if err != nil {
		return nil, err
	}
	rsp := response.To(req, response.DefaultTTL)
	rsp.Desired = &fnv1.State{Resources: map[string]*fnv1.Resource{}}
	for document := range strings.SplitSeq(rendered, "\n---\n") {
		text, err := yaml.YAMLToJSON([]byte(document))
		if err != nil {
			return nil, err
		}
		object := &structpb.Struct{}
		if err := protojson.Unmarshal(text, object); err != nil {
			return nil, err
		}
		annotations := object.Fields["metadata"].GetStructValue().GetFields()["annotations"].GetStructValue()
		rsp.Desired.Resources[annotations.GetFields()["name"].GetStringValue()] = &fnv1.Resource{Resource: object}
	}
	f.log.Info("rendered", "resources", len(rsp.Desired.Resources))
	return rsp, nil
}

func render(req *fnv1.RunFunctionRequest) (string, error) {
	text, err := protojson.Marshal(req)
	if err != nil {
		return "", err
	}
	data := map[string]map[string]any{}
	if err := json.Unmarshal(text, &data); err != nil {
		return "", err
	}
	if data["observed"]["resources"] == nil {
		data["observed"]["resources"] = map[string]any{}
	}
	toJSON := func(value any) (string, error) {
		text, err := json.Marshal(value)
		return string(text), err
	}
	parsed, err := template.New("resources").Funcs(template.FuncMap{"json": toJSON}).Parse(source)
	if err != nil {
		return "", err
	}
	var rendered strings.Builder
	err = parsed.Execute(&rendered, data)
	return rendered.String(), err
}
