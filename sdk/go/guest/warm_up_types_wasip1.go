package wasmfn

import (
	"encoding/json"
	"reflect"
	"runtime"
)

// A module that fills more than 64 MiB has no snapshot, so the warm-up stops well below that.
const (
	maxMemoryForWarmUp = 48 << 20
	maxWarmUpBytes     = 16 << 20
	maxWarmUpTypeBytes = 64 << 10
)

// The build replaces these; see build_warm_up_types.go and build_warm_up.go.
var (
	functionTypes    = func() []reflect.Type { return nil }
	unmarshalWithSDK = func([]byte, any) {}
)

// warmUpTypes builds the JSON codecs of the types that the function's source names, and of the types that they contain.
func warmUpTypes() {
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	maxAllocated := memory.TotalAlloc + maxWarmUpBytes
	isVisited := map[reflect.Type]bool{}
	// The order is breadth first, so that one large type does not use up the limit.
	for queue := functionTypes(); len(queue) > 0; queue = queue[1:] {
		if memory.Sys > maxMemoryForWarmUp || memory.TotalAlloc > maxAllocated {
			return
		}
		if t := queue[0]; !isVisited[t] {
			isVisited[t] = true
			warmUpCodecs(t)
			queue = append(queue, containedTypes(t)...)
			runtime.ReadMemStats(&memory)
		}
	}
}

func containedTypes(t reflect.Type) (types []reflect.Type) {
	switch t.Kind() {
	case reflect.Array, reflect.Map, reflect.Pointer, reflect.Slice:
		types = append(types, t.Elem())
	case reflect.Struct:
		for index := range t.NumField() {
			if field := t.Field(index); field.IsExported() || field.Anonymous {
				types = append(types, field.Type)
			}
		}
	}
	return types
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
	// The SDK's decoder allocates an element even for an empty map.
	if target.Kind() == reflect.Map && target.Elem().Size() > maxWarmUpTypeBytes {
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
