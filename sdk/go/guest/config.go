package wasmfn

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
)

// GetConfig loads the config of the function's step into a struct. Fields that config does not have keep their values,
// and one that the struct does not have is an error. Errors name the field:
//
//	config.labels.team: expected a string, got number
func GetConfig(req *fnv1.RunFunctionRequest, into any) error {
	values := config(req.GetInput()).AsMap()
	decode := func(value any) error {
		text, err := json.Marshal(value)
		if err != nil {
			return err
		}
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.DisallowUnknownFields()
		return decoder.Decode(into)
	}
	if decode(values) == nil {
		return nil
	}
	return explain("config", values, decode)
}

// explain says which value decode refuses: the errors of encoding/json do not tell the key of a map or an item's place.
func explain(path string, value any, decode func(any) error) error {
	switch value := value.(type) {
	case map[string]any:
		if decode(map[string]any{}) != nil {
			break
		}
		for _, key := range slices.Sorted(maps.Keys(value)) {
			decodeField := func(field any) error { return decode(map[string]any{key: field}) }
			if decodeField(value[key]) != nil {
				return explain(path+"."+key, value[key], decodeField)
			}
		}
	case []any:
		if decode([]any{}) != nil {
			break
		}
		for i, item := range value {
			decodeItem := func(item any) error { return decode([]any{item}) }
			if decodeItem(item) != nil {
				return explain(fmt.Sprintf("%s[%d]", path, i), item, decodeItem)
			}
		}
	}

	err := decode(value)
	if wrongType := new(json.UnmarshalTypeError); errors.As(err, &wrongType) {
		return fmt.Errorf("%s: %s", path, mismatch(wrongType.Type.Kind(), value))
	}
	return fmt.Errorf("%s: %s", path, strings.TrimPrefix(err.Error(), "json: "))
}

func mismatch(kind reflect.Kind, value any) string {
	expected := "a whole number"
	switch kind {
	case reflect.String:
		expected = "a string"
	case reflect.Bool:
		expected = "a boolean"
	case reflect.Slice, reflect.Array:
		expected = "a list"
	case reflect.Struct, reflect.Map:
		expected = "an object"
	case reflect.Float32, reflect.Float64:
		expected = "a number"
	}

	got := "null"
	switch value := value.(type) {
	case float64:
		got = "number"
		if expected == "a whole number" {
			return fmt.Sprintf("expected %s that fits %s, got %v", expected, kind, value)
		}
	case string:
		got = "string"
	case bool:
		got = "boolean"
	case []any:
		got = "list"
	case map[string]any:
		got = "object"
	}
	return fmt.Sprintf("expected %s, got %s", expected, got)
}
