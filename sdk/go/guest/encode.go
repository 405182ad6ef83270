package wasmfn

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
)

var deterministic = proto.MarshalOptions{Deterministic: true}

// encodeResponse encodes the desired state and the context without reflection, and the rest with proto.Marshal. Maps are
// sorted, so equal responses have equal bytes.
func encodeResponse(rsp *fnv1.RunFunctionResponse) ([]byte, error) {
	if rsp == nil {
		return nil, nil
	}
	desired, context := rsp.Desired, rsp.Context
	rsp.Desired, rsp.Context = nil, nil
	rest, err := deterministic.Marshal(rsp)
	rsp.Desired, rsp.Context = desired, context

	e := encoder{buffer: make([]byte, 0, 16<<10), ok: err == nil}
	e.buffer = append(e.buffer, rest...)
	if desired != nil {
		start := e.begin(tag2)
		e.state(desired)
		e.end(start)
	}
	if context != nil {
		e.object(4<<3|byte(protowire.BytesType), context, 0)
	}
	if !e.ok {
		return deterministic.Marshal(rsp)
	}
	return e.buffer, nil
}

type member struct {
	key   string
	value *structpb.Value
}

type encoder struct {
	buffer []byte
	// members is a stack: the sorted members of every open object.
	members []member
	// ok turns false on something that proto.Marshal has to encode or reject.
	ok bool
}

// begin starts a length-delimited field, and reserves one byte for its length.
func (e *encoder) begin(tag byte) (start int) {
	if cap(e.buffer)-len(e.buffer) < 1<<10 {
		// append would grow a large buffer by only a quarter.
		e.buffer = slices.Grow(e.buffer, len(e.buffer))
	}
	e.buffer = append(e.buffer, tag, 0)
	return len(e.buffer)
}

func (e *encoder) end(start int) {
	length := len(e.buffer) - start
	if length < 0x80 {
		e.buffer[start-1] = byte(length)
		return
	}
	var prefix [binary.MaxVarintLen64]byte
	size := binary.PutUvarint(prefix[:], uint64(length))
	e.buffer = append(e.buffer, prefix[1:size]...)
	copy(e.buffer[start-1+size:], e.buffer[start:start+length])
	copy(e.buffer[start-1:], prefix[:size])
}

func (e *encoder) text(tag byte, text string) {
	e.ok = e.ok && utf8.ValidString(text)
	e.buffer = protowire.AppendString(append(e.buffer, tag), text)
}

func (e *encoder) unknown(message proto.Message) {
	e.buffer = append(e.buffer, message.ProtoReflect().GetUnknown()...)
}

// rest encodes a message whose other fields the caller has encoded and cleared.
func (e *encoder) rest(message proto.Message) {
	buffer, err := deterministic.MarshalAppend(e.buffer, message)
	if e.ok = e.ok && err == nil; e.ok {
		e.buffer = buffer
	}
}

func (e *encoder) state(state *fnv1.State) {
	composite, resources := state.Composite, state.Resources
	if composite != nil {
		e.resource(tag1, composite)
	}
	for _, name := range slices.Sorted(maps.Keys(resources)) {
		start := e.begin(tag2)
		e.text(tag1, name)
		e.resource(tag2, resources[name])
		e.end(start)
	}
	state.Composite, state.Resources = nil, nil
	e.rest(state)
	state.Composite, state.Resources = composite, resources
}

func (e *encoder) resource(tag byte, resource *fnv1.Resource) {
	start := e.begin(tag)
	if resource != nil {
		object := resource.Resource
		if object != nil {
			e.object(tag1, object, 0)
		}
		resource.Resource = nil
		e.rest(resource)
		resource.Resource = object
	}
	e.end(start)
}

func (e *encoder) object(tag byte, object *structpb.Struct, depth int) {
	start := e.begin(tag)
	first := len(e.members)
	for key, value := range object.GetFields() {
		e.members = append(e.members, member{key, value})
	}
	members := e.members[first:]
	slices.SortFunc(members, func(a, b member) int { return strings.Compare(a.key, b.key) })
	for _, member := range members {
		entry := e.begin(tag1)
		e.text(tag1, member.key)
		e.value(tag2, member.value, depth+1)
		e.end(entry)
	}
	e.members = e.members[:first]
	e.unknown(object)
	e.end(start)
}

func (e *encoder) value(tag byte, value *structpb.Value, depth int) {
	if e.ok = e.ok && depth <= maxDepth; !e.ok {
		return
	}
	start := e.begin(tag)
	switch kind := value.GetKind().(type) {
	case *structpb.Value_StringValue:
		e.text(tagString, kind.StringValue)
	case *structpb.Value_StructValue:
		e.object(tagStruct, kind.StructValue, depth)
	case *structpb.Value_NumberValue:
		e.buffer = protowire.AppendFixed64(append(e.buffer, tagNumber), math.Float64bits(kind.NumberValue))
	case *structpb.Value_BoolValue:
		e.buffer = append(e.buffer, tagBool, byte(protowire.EncodeBool(kind.BoolValue)))
	case *structpb.Value_NullValue:
		e.buffer = protowire.AppendVarint(append(e.buffer, tagNull), uint64(kind.NullValue))
	case *structpb.Value_ListValue:
		list := e.begin(tagList)
		for _, item := range kind.ListValue.GetValues() {
			e.value(tag1, item, depth+1)
		}
		e.unknown(kind.ListValue)
		e.end(list)
	}
	e.unknown(value)
	e.end(start)
}
