package main

import (
	"unsafe"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"
)

type object = map[string]any

// The last buffer that the host writes to or reads.
var shared []byte

func share(buffer []byte) uint32 {
	shared = buffer
	return uint32(uintptr(unsafe.Pointer(unsafe.SliceData(buffer))))
}

//go:wasmexport wasmfn_alloc
func alloc(size uint32) uint32 { return share(make([]byte, size, size+1)) }

//go:wasmexport wasmfn_run
func run(_, _ uint32) uint64 {
	response := answer(shared)
	return uint64(share(response))<<32 | uint64(len(response))
}

//go:wasmimport wasmfn http
func ask(request, size uint32) uint64

// at follows the first field of each number; nil where there is none.
func at(message []byte, path ...protowire.Number) []byte {
	if len(path) == 0 {
		return message
	}
	for len(message) > 0 {
		number, _, size := protowire.ConsumeField(message)
		if number == path[0] {
			value, _ := protowire.ConsumeBytes(message[1:])
			return at(value, path[1:]...)
		}
		message = message[size:]
	}
	return nil
}

func field[T ~string | ~[]byte](number protowire.Number, value T) string {
	return string(protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), []byte(value)))
}

func decode(message []byte) object {
	var value structpb.Struct
	must(0, proto.Unmarshal(message, &value))
	return value.AsMap()
}

func encode(value object) []byte { return must(proto.Marshal(must(structpb.NewStruct(value)))) }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
