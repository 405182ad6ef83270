package wasmfn

import (
	"bytes"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/structpb"

	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
)

var texts = []string{"", "a", "b", "grüezi", strings.Repeat("long", 40), strings.Repeat("x", 17000)}

// fill sets random fields of a message, and sometimes an unknown one.
func fill(message protoreflect.Message, random *rand.Rand, depth int) protoreflect.Message {
	text := func() string { return texts[random.IntN(1+random.IntN(len(texts)))] }
	value := func(field protoreflect.FieldDescriptor, empty protoreflect.Value) protoreflect.Value {
		switch field.Kind() {
		case protoreflect.MessageKind:
			return protoreflect.ValueOf(fill(empty.Message(), random, depth+1))
		case protoreflect.StringKind:
			return protoreflect.ValueOf(text())
		case protoreflect.BytesKind:
			return protoreflect.ValueOf([]byte(text()))
		case protoreflect.BoolKind:
			return protoreflect.ValueOf(random.IntN(2) == 1)
		case protoreflect.DoubleKind:
			return protoreflect.ValueOf([]float64{0, -1.5, 1e300, math.NaN()}[random.IntN(4)])
		case protoreflect.EnumKind:
			return protoreflect.ValueOf(protoreflect.EnumNumber(random.IntN(20) / 18))
		}
		return empty
	}
	fields := message.Descriptor().Fields()
	chosen := random.IntN(fields.Len())
	for i := range fields.Len() {
		field := fields.Get(i)
		count := random.IntN(4)
		if oneof := field.ContainingOneof(); oneof != nil && !oneof.IsSynthetic() {
			count = map[bool]int{true: 1}[i == chosen]
		}
		if depth > 8 && field.Message() != nil {
			count = 0
		}
		for range count {
			switch {
			case field.IsMap():
				entries := message.Mutable(field).Map()
				entries.Set(protoreflect.ValueOf(text()).MapKey(), value(field.MapValue(), entries.NewValue()))
			case field.IsList():
				list := message.Mutable(field).List()
				list.Append(value(field, list.NewElement()))
			case !message.Has(field):
				message.Set(field, value(field, message.NewField(field)))
			}
		}
	}
	if random.IntN(40) == 0 {
		message.SetUnknown([]byte{0x7a, 1, 'u'})
	}
	return message
}

func marshal(t testing.TB, message proto.Message) []byte {
	t.Helper()
	encoded, err := deterministic.Marshal(message)
	if err != nil {
		t.Fatal(err)
	}
	return encoded
}

// samples returns encoded messages, concatenations of them, which merge, and corrupted copies.
func samples(t testing.TB, message proto.Message, count int) [][]byte {
	random := rand.New(rand.NewPCG(1, 2))
	var all [][]byte
	previous := []byte{}
	for range count {
		encoded := marshal(t, fill(message.ProtoReflect().New(), random, 0).Interface())
		all = append(all, encoded, append(bytes.Clone(encoded), previous...))
		for range min(len(encoded), 8) {
			corrupted := bytes.Clone(encoded)
			corrupted[random.IntN(len(corrupted))] = []byte{0, 1, 2, 8, 10, 18, 26, 42, 0x80, 0xff}[random.IntN(10)]
			all = append(all, corrupted)
		}
		previous = encoded
	}
	return all
}

func checkDecode(t *testing.T, encoded []byte) {
	want := &fnv1.RunFunctionRequest{}
	wantErr := proto.Unmarshal(encoded, want)
	got, err := decodeRequest(encoded)
	if (err == nil) != (wantErr == nil) {
		t.Fatalf("%x: got error %v, want %v", encoded, err, wantErr)
	}
	if err == nil && !proto.Equal(got, want) {
		t.Fatalf("%x: got %v, want %v", encoded, got, want)
	}
}

func checkEncode(t *testing.T, encoded []byte) {
	rsp := &fnv1.RunFunctionResponse{}
	if proto.Unmarshal(encoded, rsp) != nil {
		return
	}
	// The library's own bytes for each part.
	rest := proto.Clone(rsp).(*fnv1.RunFunctionResponse)
	rest.Desired, rest.Context = nil, nil
	want := append(marshal(t, rest), marshal(t, &fnv1.RunFunctionResponse{Desired: rsp.Desired, Context: rsp.Context})...)
	before := marshal(t, rsp)

	got, err := encodeResponse(rsp)

	if err != nil || !bytes.Equal(got, want) && !bytes.Equal(got, before) {
		t.Fatalf("got %x and error %v, want %x", got, err, want)
	}
	if !bytes.Equal(marshal(t, rsp), before) {
		t.Fatalf("%x: the response was modified", encoded)
	}
}

func TestDecodeRequestMatchesUnmarshal(t *testing.T) {
	for _, encoded := range samples(t, &fnv1.RunFunctionRequest{}, 300) {
		checkDecode(t, encoded)
	}
}

func TestEncodeResponseMatchesMarshal(t *testing.T) {
	for _, encoded := range samples(t, &fnv1.RunFunctionResponse{}, 300) {
		checkEncode(t, encoded)
	}
}

func FuzzCodec(f *testing.F) {
	for _, encoded := range samples(f, &fnv1.RunFunctionRequest{}, 30) {
		f.Add(encoded[:min(len(encoded), 2000)])
	}
	f.Fuzz(func(t *testing.T, encoded []byte) {
		checkDecode(t, encoded)
		checkEncode(t, encoded)
	})
}

func TestDecodeRequestAllocatesLessThanUnmarshal(t *testing.T) {
	object := requestWith(t, `{"metadata": {"labels": {"a": "1", "b": "2", "c": "3"}}, "spec": {"zones": ["a"]}}`).Input
	state := &fnv1.State{Resources: map[string]*fnv1.Resource{}}
	for i := range 50 {
		state.Resources[strings.Repeat("r", i)] = &fnv1.Resource{Resource: object}
	}
	encoded := marshal(t, &fnv1.RunFunctionRequest{Observed: state})

	ours := testing.AllocsPerRun(1, func() { _, _ = decodeRequest(encoded) })
	library := testing.AllocsPerRun(1, func() { _ = proto.Unmarshal(encoded, &fnv1.RunFunctionRequest{}) })

	if ours > library/2 {
		t.Errorf("got %v allocations, want at most half of %v", ours, library)
	}
}

func TestCodecHandlesDeepNesting(t *testing.T) {
	object := &structpb.Struct{}
	for range 2 * maxDepth {
		object = &structpb.Struct{Fields: map[string]*structpb.Value{"a": structpb.NewStructValue(object)}}
	}
	checkDecode(t, marshal(t, &fnv1.RunFunctionRequest{Context: object}))
	checkEncode(t, marshal(t, &fnv1.RunFunctionResponse{Context: object}))
}

func TestEncodeResponseHandlesValuesThatNoDecoderProduces(t *testing.T) {
	rsp := &fnv1.RunFunctionResponse{
		Desired: &fnv1.State{Resources: map[string]*fnv1.Resource{"nil": nil}},
		Context: &structpb.Struct{Fields: map[string]*structpb.Value{
			"nil":    nil,
			"list":   structpb.NewListValue(nil),
			"struct": structpb.NewStructValue(nil),
		}},
	}
	if got, err := encodeResponse(rsp); err != nil || !bytes.Equal(got, marshal(t, rsp)) {
		t.Errorf("got %x and error %v, want %x", got, err, marshal(t, rsp))
	}

	rsp.Context.Fields["invalid"] = structpb.NewStringValue("\xff")
	if _, err := encodeResponse(rsp); err == nil {
		t.Error("got no error for invalid UTF-8")
	}
}
