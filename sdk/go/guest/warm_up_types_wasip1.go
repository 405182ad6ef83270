package wasmfn

import (
	"encoding/json"
	"reflect"
)

// These limits bound the time and the memory that the warm-up adds to a snapshot.
const (
	maxWarmUpTypes     = 4_000
	maxWarmUpTypeBytes = 64 << 10
)

// The build replaces these; see build_warm_up_types.go and build_warm_up.go.
var (
	functionTypes    = func() []reflect.Type { return nil }
	unmarshalWithSDK = func([]byte, any) {}
)

// warmUpTypes builds the JSON codecs of the types that the function's source names, and of the types that they contain.
func warmUpTypes() {
	isVisited := map[reflect.Type]bool{}
	var visit func(reflect.Type)
	visit = func(t reflect.Type) {
		if isVisited[t] || len(isVisited) >= maxWarmUpTypes {
			return
		}
		isVisited[t] = true
		warmUpCodecs(t)
		switch t.Kind() {
		case reflect.Array, reflect.Map, reflect.Pointer, reflect.Slice:
			visit(t.Elem())
		case reflect.Struct:
			for index := range t.NumField() {
				if field := t.Field(index); field.IsExported() || field.Anonymous {
					visit(field.Type)
				}
			}
		}
	}
	for _, t := range functionTypes() {
		visit(t)
	}
}

// warmUpCodecs encodes a nil pointer and decodes an empty document, so it calls no method of the type or of its fields.
func warmUpCodecs(t reflect.Type) {
	// Reflection panics on a method that the linker has dropped. The function never encodes such a type.
	defer func() { _ = recover() }()
	target := t
	if t.Kind() == reflect.Pointer {
		target = t.Elem()
	}
	// A decoder would follow a recursive pointer type forever.
	if target.Kind() == reflect.Pointer || target.Size() > maxWarmUpTypeBytes {
		return
	}
	pointer := reflect.PointerTo(target)
	_, _ = json.Marshal(reflect.Zero(pointer).Interface())
	if hasUnmarshaler(pointer) {
		return
	}
	empty := []byte("{}")
	if target.Kind() == reflect.Slice {
		empty = []byte("[]")
	}
	_ = json.Unmarshal(empty, reflect.New(t).Interface())
	unmarshalWithSDK(empty, reflect.New(t).Interface())
}

// hasUnmarshaler uses constant names, because the linker would otherwise keep every method; see build_methods.go.
func hasUnmarshaler(t reflect.Type) bool {
	_, hasJSON := t.MethodByName("UnmarshalJSON")
	_, hasJSONFrom := t.MethodByName("UnmarshalJSONFrom")
	_, hasJSONV2 := t.MethodByName("UnmarshalJSONV2")
	_, hasText := t.MethodByName("UnmarshalText")
	return hasJSON || hasJSONFrom || hasJSONV2 || hasText
}
