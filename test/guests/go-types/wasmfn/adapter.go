// Package wasmfn replaces the adapter's files that need the SDK. The test adds warm_up_types_wasip1.go.
package wasmfn

import "reflect"

func RequestVariables(...string) bool { return true }

func FinishStartup() {}

// WarmUp prints each type that the warm-up passes to the SDK's decoder.
func WarmUp() {
	unmarshalWithSDK = func(_ []byte, target any) { println(reflect.TypeOf(target).Elem().String()) }
	warmUpTypes()
}
