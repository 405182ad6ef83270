package wasmfn

import (
	"reflect"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/structpb"

	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
)

type settings struct {
	Name     string            `json:"name"`
	Replicas int32             `json:"replicas"`
	Labels   map[string]string `json:"labels"`
	Rules    []rule            `json:"rules"`
	Since    time.Time         `json:"since"`
}

type rule struct {
	Port uint16 `json:"port"`
	Open *bool  `json:"open"`
}

func TestGetConfig(t *testing.T) {
	open := true
	cases := map[string]struct {
		input string
		want  settings
	}{
		"Everything": {
			input: `{"name": "b", "replicas": 3, "labels": {"team": "x"}, "rules": [{"port": 80, "open": true}]}`,
			want: settings{
				Name:     "b",
				Replicas: 3,
				Labels:   map[string]string{"team": "x"},
				Rules:    []rule{{Port: 80, Open: &open}},
			},
		},
		"Nothing": {
			input: `{}`,
			want:  settings{Name: "default"},
		},
		"WholeInput": {
			input: `{"apiVersion": "wasm.fn.crossplane.io/v1", "kind": "Input", "config": {"replicas": 2}}`,
			want:  settings{Name: "default", Replicas: 2},
		},
		"WholeInputWithoutConfig": {
			input: `{"apiVersion": "wasm.fn.crossplane.io/v1", "kind": "Input"}`,
			want:  settings{Name: "default"},
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			got := settings{Name: "default"}
			if err := GetConfig(requestWith(t, tc.input), &got); err != nil {
				t.Fatal(err)
			}
			if !reflect.DeepEqual(got, tc.want) {
				t.Errorf("got %+v, want %+v", got, tc.want)
			}
		})
	}
}

func TestGetConfigNamesTheField(t *testing.T) {
	cases := map[string]string{
		`{"name": 7}`:                     "config.name: expected a string, got number",
		`{"name": {"a": 1}}`:              "config.name: expected a string, got object",
		`{"labels": {"a": "", "b": 7}}`:   "config.labels.b: expected a string, got number",
		`{"labels": ["a"]}`:               "config.labels: expected an object, got list",
		`{"rules": [{}, {"port": "80"}]}`: "config.rules[1].port: expected a whole number, got string",
		`{"rules": [{"port": 70000}]}`:    "config.rules[0].port: expected a whole number that fits uint16, got 70000",
		`{"rules": [{"open": "yes"}]}`:    "config.rules[0].open: expected a boolean, got string",
		`{"rules": true}`:                 "config.rules: expected a list, got boolean",
		`{"replicas": 1.5}`:               "config.replicas: expected a whole number that fits int32, got 1.5",
		`{"nmae": "a"}`:                   `config.nmae: unknown field "nmae"`,
	}
	for input, want := range cases {
		t.Run(input, func(t *testing.T) {
			err := GetConfig(requestWith(t, input), &settings{})
			if err == nil || err.Error() != want {
				t.Errorf("got %v, want %s", err, want)
			}
		})
	}
}

func requestWith(t *testing.T, input string) *fnv1.RunFunctionRequest {
	t.Helper()
	req := &fnv1.RunFunctionRequest{Input: &structpb.Struct{}}
	if err := protojson.Unmarshal([]byte(input), req.Input); err != nil {
		t.Fatal(err)
	}
	return req
}
