package wasmfn

import (
	"encoding/binary"
	"math"
	"unicode/utf8"
	"unsafe"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/structpb"

	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
)

// Most of a request is google.protobuf.Struct, which proto.Unmarshal decodes slowly in WebAssembly. This file decodes
// the usual encoding of a Struct without reflection, and leaves everything else to proto.Unmarshal: other fields,
// unknown fields, unusual encodings and every error.

// Tags of one byte: the field number and the wire type.
const (
	tag1 = 1<<3 | byte(protowire.BytesType)
	tag2 = 2<<3 | byte(protowire.BytesType)

	tagNull   = 1<<3 | byte(protowire.VarintType)
	tagNumber = 2<<3 | byte(protowire.Fixed64Type)
	tagString = 3<<3 | byte(protowire.BytesType)
	tagBool   = 4<<3 | byte(protowire.VarintType)
	tagStruct = 5<<3 | byte(protowire.BytesType)
	tagList   = 6<<3 | byte(protowire.BytesType)
)

// maxDepth is where the codec hands over to the protobuf library and its limits.
const maxDepth = 200

// slabSize is the number of values that are allocated at once.
const slabSize = 64

// decodeRequest is equivalent to proto.Unmarshal. The request's strings point into b, which must not change.
func decodeRequest(b []byte) (*fnv1.RunFunctionRequest, error) {
	var d decoder
	req := &fnv1.RunFunctionRequest{}
	return req, decodeFields(b, req, func(number protowire.Number, content []byte) bool {
		switch number {
		case 2:
			return d.state(content, &req.Observed)
		case 3:
			return d.state(content, &req.Desired)
		case 4:
			return d.newStruct(content, &req.Input)
		case 5:
			return d.newStruct(content, &req.Context)
		case 6, 8:
			return d.requiredResources(content, req, number)
		}
		return false
	})
}

// decodeFields offers each length-delimited field to fast, and merges the fields that it declines into message. When
// fast declines, it must leave message unchanged.
func decodeFields(b []byte, message proto.Message, fast func(protowire.Number, []byte) bool) error {
	merge := proto.UnmarshalOptions{Merge: true}
	for len(b) > 0 {
		number, wireType, size := protowire.ConsumeField(b)
		if size < 0 {
			return protowire.ParseError(size)
		}
		var content []byte
		if wireType == protowire.BytesType && b[0] < 0x80 {
			content, _, _ = delimited(b, b[0])
		}
		if content == nil || !fast(number, content) {
			if err := merge.Unmarshal(b[:size], message); err != nil {
				return err
			}
		}
		b = b[size:]
	}
	return nil
}

// delimited splits off the first field of b, if it has this tag.
func delimited(b []byte, tag byte) (content, rest []byte, ok bool) {
	if len(b) < 2 || b[0] != tag {
		return nil, nil, false
	}
	if end := 2 + int(b[1]); b[1] < 0x80 && end <= len(b) {
		return b[2:end], b[end:], true
	}
	content, size := protowire.ConsumeBytes(b[1:])
	if size < 0 {
		return nil, nil, false
	}
	return content, b[1+size:], true
}

// mapEntry splits an entry that consists of a key and then a value.
func mapEntry(b []byte) (key string, value []byte, ok bool) {
	name, rest, ok := delimited(b, tag1)
	if !ok || !utf8.Valid(name) {
		return "", nil, false
	}
	value, rest, ok = delimited(rest, tag2)
	return unsafe.String(unsafe.SliceData(name), len(name)), value, ok && len(rest) == 0
}

// countFields returns the number of fields in b, or -1 unless all of them are field 1.
func countFields(b []byte) (count int) {
	for ok := true; len(b) > 0; count++ {
		if _, b, ok = delimited(b, tag1); !ok {
			return -1
		}
	}
	return count
}

type stringCell struct {
	value structpb.Value
	kind  structpb.Value_StringValue
}

type structCell struct {
	value  structpb.Value
	kind   structpb.Value_StructValue
	object structpb.Struct
}

// decoder holds the unused rest of its slabs. Its methods return false or nil to decline their input.
type decoder struct {
	strings []stringCell
	structs []structCell
}

func take[Cell any](slab *[]Cell) *Cell {
	if len(*slab) == 0 {
		*slab = make([]Cell, slabSize)
	}
	cell := &(*slab)[0]
	*slab = (*slab)[1:]
	return cell
}

func (d *decoder) state(b []byte, into **fnv1.State) bool {
	if *into != nil {
		return false
	}
	state := &fnv1.State{}
	err := decodeFields(b, state, func(number protowire.Number, content []byte) bool {
		if number == 1 && state.Composite == nil {
			state.Composite = d.resource(content)
			return state.Composite != nil
		}
		name, value, ok := mapEntry(content)
		if number != 2 || !ok {
			return false
		}
		resource := d.resource(value)
		if resource == nil {
			return false
		}
		if state.Resources == nil {
			state.Resources = map[string]*fnv1.Resource{}
		}
		state.Resources[name] = resource
		return true
	})
	if err == nil {
		*into = state
	}
	return err == nil
}

// requiredResources sets the map through reflection, because older SDKs do not have the field.
func (d *decoder) requiredResources(b []byte, req *fnv1.RunFunctionRequest, number protowire.Number) bool {
	field := req.ProtoReflect().Descriptor().Fields().ByNumber(number)
	name, value, ok := mapEntry(b)
	if field == nil || !ok {
		return false
	}
	resources := &fnv1.Resources{}
	err := decodeFields(value, resources, func(number protowire.Number, content []byte) bool {
		if number != 1 {
			return false
		}
		resource := d.resource(content)
		if resource != nil {
			resources.Items = append(resources.Items, resource)
		}
		return resource != nil
	})
	if err == nil {
		key := protoreflect.ValueOfString(name).MapKey()
		req.ProtoReflect().Mutable(field).Map().Set(key, protoreflect.ValueOfMessage(resources.ProtoReflect()))
	}
	return err == nil
}

func (d *decoder) resource(b []byte) *fnv1.Resource {
	resource := &fnv1.Resource{}
	err := decodeFields(b, resource, func(number protowire.Number, content []byte) bool {
		return number == 1 && d.newStruct(content, &resource.Resource)
	})
	if err != nil {
		return nil
	}
	return resource
}

func (d *decoder) newStruct(b []byte, into **structpb.Struct) bool {
	object := &structpb.Struct{}
	if *into != nil || !d.fields(b, object, 0) {
		return false
	}
	*into = object
	return true
}

func (d *decoder) fields(b []byte, into *structpb.Struct, depth int) bool {
	count := countFields(b)
	if count <= 0 {
		return count == 0
	}
	fields := make(map[string]*structpb.Value, count)
	for len(b) > 0 {
		var entry []byte
		entry, b, _ = delimited(b, tag1)
		key, content, ok := mapEntry(entry)
		if !ok {
			return false
		}
		value := d.value(content, depth+1)
		if value == nil {
			return false
		}
		fields[key] = value
	}
	into.Fields = fields
	return true
}

func (d *decoder) value(b []byte, depth int) *structpb.Value {
	switch {
	case len(b) < 2 || depth > maxDepth:
		return nil
	case b[0] == tagNull && len(b) == 2 && b[1] == 0:
		return structpb.NewNullValue()
	case b[0] == tagBool && len(b) == 2 && b[1] <= 1:
		return structpb.NewBoolValue(b[1] == 1)
	case b[0] == tagNumber && len(b) == 9:
		return structpb.NewNumberValue(math.Float64frombits(binary.LittleEndian.Uint64(b[1:])))
	}
	content, rest, ok := delimited(b, b[0])
	switch {
	case !ok || len(rest) > 0:
		return nil
	case b[0] == tagString && utf8.Valid(content):
		cell := take(&d.strings)
		cell.kind.StringValue = unsafe.String(unsafe.SliceData(content), len(content))
		cell.value.Kind = &cell.kind
		return &cell.value
	case b[0] == tagStruct:
		cell := take(&d.structs)
		if !d.fields(content, &cell.object, depth) {
			return nil
		}
		cell.kind.StructValue = &cell.object
		cell.value.Kind = &cell.kind
		return &cell.value
	case b[0] == tagList:
		return d.list(content, depth)
	}
	return nil
}

func (d *decoder) list(b []byte, depth int) *structpb.Value {
	count := countFields(b)
	if count < 0 {
		return nil
	}
	list := &structpb.ListValue{}
	if count > 0 {
		list.Values = make([]*structpb.Value, count)
	}
	for i := range list.Values {
		var content []byte
		content, b, _ = delimited(b, tag1)
		if list.Values[i] = d.value(content, depth+1); list.Values[i] == nil {
			return nil
		}
	}
	return structpb.NewListValue(list)
}
