// A program with the kinds of types that the built-in warm-up must handle.
package main

import (
	"encoding/json"
	"os"
	"runtime"

	api "example.com/fn/internal/api.v1"
	"example.com/fn/wasmfn"
)

type (
	alias      = api.Aliased
	box[T any] struct{ Value T }
	loop       *loop
	huge       struct{ Data [1 << 30]byte }
	custom     struct{}
	key        string
	promoted   struct{ *custom }
	// The linker drops this type's methods.
	neverEncoded struct{ Next *neverEncoded }
	tree         struct {
		Children []tree
		Box      box[int]
		Loop     loop
		Huge     *huge
		Custom   custom `json:",omitzero"`
		Indirect **custom
		Promoted promoted
		Keys     map[key]custom
		Channel  chan int
		Decoder  json.Unmarshaler
	}
)

// exit ends the program in a way that the warm-up cannot recover from.
func exit() error {
	os.Exit(1)
	return nil
}

func (custom) IsZero() bool                      { return exit() == nil }
func (custom) MarshalJSON() ([]byte, error)      { return nil, exit() }
func (*custom) UnmarshalJSON([]byte) error       { return exit() }
func (key) MarshalText() ([]byte, error)         { return nil, exit() }
func (*key) UnmarshalText([]byte) error          { return exit() }
func (*neverEncoded) UnmarshalJSON([]byte) error { return exit() }
func (*neverEncoded) UnmarshalJSONV2(chan key)   { _ = exit() }

func dead() any { return api.Dead{} }

func shadow(api struct{ Missing int }) int { return api.Missing }

var list *neverEncoded

func allocationsToEncode(value any) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, _ = json.Marshal(value)
	runtime.ReadMemStats(&after)
	return after.Mallocs - before.Mallocs
}

func init() {
	type local struct{ Name string }
	list = &neverEncoded{list}
	api.Scheme = append(api.Scheme, local{}, tree{}, alias{})
	wasmfn.WarmUp()
	println("allocations:", allocationsToEncode(&api.Bucket{}))

	api.Scheme = append(api.Scheme, make([]byte, 50<<20))
	println("near the limit of a snapshot:")
	wasmfn.WarmUp()
}

func main() {}
