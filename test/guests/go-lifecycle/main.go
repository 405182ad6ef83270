// A guest (ABI v1) for the optional exports. The test adds the Go template's lifecycle_wasip1.go, and sets the habit with
// the linker (-X main.habit=…). A request is a command in text, or the warm-up request.
package main

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	mathrand "math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"
	"unsafe"
)

var (
	habit              string
	snapshotWithGrants = habit != "declines"
	atStart            = os.Getenv("GREETING")
	pinned             [][]byte
	garbage            []byte
	isWarm             bool
	hasTier            bool
	once               sync.Once
	template           string
	requestedVariables []string
	mayPause           bool
)

// The entry "tier": "premium" of a Struct.
const tierEntry = "\x0a\x11\x0a\x04tier\x12\x09\x1a\x07premium"

func main() {}

// This guest is built without the hooks that lead to denials.
func deny(_, reason string) { panic(reason) }

func init() {
	if atStart == "crash" {
		panic("bad GREETING")
	}
}

func field(tag byte, content string) string {
	return string(binary.AppendUvarint([]byte{tag}, uint64(len(content)))) + content
}

func warmUpRequest() ([]byte, error) {
	if habit == "sleeps" {
		time.Sleep(8 * time.Second)
	}
	if habit == "breaks" {
		return nil, errors.New("the sample is not JSON")
	}
	entry := func(key, text string) string { return field(0x0a, field(0x0a, key)+field(0x12, field(0x1a, text))) }
	request := field(0x22, entry("kind", "Sample")+entry("template", "<abc>"))
	if habit == "defaults" {
		object := func(key, entries string) string {
			return field(0x0a, field(0x0a, key)+field(0x12, field(0x2a, entries)))
		}
		owned := object("crossplane", strings.Repeat(entry("name", "a"), 40))
		spec := object("spec", owned+object("parameters", entry("region", "eu")+tierEntry))
		request = field(0x12, field(0x0a, field(0x0a, spec))) + request
	}
	return []byte(request), nil
}

func pin(message []byte) uint64 {
	pinned = append(pinned, message)
	return uint64(uintptr(unsafe.Pointer(unsafe.SliceData(message))))<<32 | uint64(len(message))
}

//go:wasmexport wasmfn_alloc
func wasmfnAlloc(size uint32) uint32 {
	return uint32(pin(make([]byte, max(size, 1))) >> 32)
}

//go:wasmexport wasmfn_run
func wasmfnRun(request unsafe.Pointer, size uint32) uint64 {
	message := respond(string(unsafe.Slice((*byte)(request), size)))
	// RunFunctionResponse.results[0] = {severity: NORMAL, message}
	return pin([]byte(field(0x1a, "\x08\x03"+field(0x12, message))))
}

//go:wasmimport wasmfn http
func wasmfnHTTP(request unsafe.Pointer, size uint32) uint64

func respond(request string) string {
	switch command, argument, _ := strings.Cut(request, " "); command {
	case "warm":
		return strconv.FormatBool(isWarm)
	case "environment":
		return atStart + "/" + strings.Join(os.Environ(), ",")
	case "tmp":
		if err := os.WriteFile("/tmp/a", []byte("written"), 0o600); err != nil {
			return err.Error()
		}
		text, _ := os.ReadFile("/tmp/a")
		return string(text)
	case "GET", "POST":
		document := []byte(`{"method": "` + command + `", "url": "http://127.0.0.1:1/"}`)
		wasmfnHTTP(unsafe.Pointer(&document[0]), uint32(len(document)))
		return respond(argument)
	case "allocate":
		return allocate(strings.Fields(argument))
	}
	// A server sends a RunFunctionRequest, which has this command in its config.
	if strings.Contains(request, "report-env") {
		return map[bool]string{false: "cold ", true: "warm "}[isWarm] + respond("environment")
	}
	// Like a real function, it returns early unless its config is valid.
	if !strings.Contains(request, "Sample") {
		// After the warm-up, it always picks the wording that a new instance rarely picks.
		if habit == "varies" && (isWarm || mathrand.IntN(6) == 0) {
			return "unable to read the config"
		}
		return "invalid config"
	}
	// It requires a region, and an optional tier replaces its default.
	if habit == "defaults" && strings.Contains(request, "\x1a\x02eu") {
		hasTier = hasTier || strings.Contains(request, tierEntry)
		isWarm = true
		return strconv.FormatBool(hasTier)
	}
	isWarm = true
	current := request[strings.Index(request, "<"):]
	once.Do(func() {
		template = current
		switch habit {
		case "draws":
			rand.Read(make([]byte, 8))
		case "asks":
			document := []byte(`{"url": "http://127.0.0.1:1/"}`)
			wasmfnHTTP(unsafe.Pointer(&document[0]), uint32(len(document)))
		}
	})
	if habit == "caches" {
		return template
	}
	return current
}

// allocate makes small garbage and then one large object, both in MiB, and returns the number of collections.
func allocate(sizes []string) string {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	small, _ := strconv.Atoi(sizes[0])
	large, _ := strconv.Atoi(sizes[1])
	for range small << 6 {
		garbage = make([]byte, 16<<10)
	}
	garbage = make([]byte, large<<20)
	runtime.ReadMemStats(&after)
	return strconv.Itoa(int(after.NumGC-before.NumGC)) + " after " + strconv.Itoa(int(before.NumForcedGC))
}

// This guest uses none of the libraries that the adapter warms up.
func warmUpLibraries() {}
