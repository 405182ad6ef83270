// A guest (ABI v1) for what a start leaves in memory. What it answers is its habit, which the linker
// sets (-X main.habit=…).
package main

import (
	"crypto/rand"
	"encoding/binary"
	"hash/maphash"
	legacy "math/rand"
	random "math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
	"unsafe"
)

var habit string

// Made when the module starts.
var (
	began          = time.Now()
	environment    = os.Getenv("GREETING")
	ofNanoseconds  = legacy.New(legacy.NewSource(began.UnixNano()))
	ofSeconds      = legacy.New(legacy.NewSource(began.Unix()))
	ofTimeChaCha8  = random.New(random.NewChaCha8(seed(began)))
	ofTimePCG      = random.New(random.NewPCG(uint64(began.UnixNano()), 1))
	hashSeed       = maphash.MakeSeed()
	drawn          = random.Uint64()
	ofConstant     = legacy.New(legacy.NewSource(42))
	ofConstantPCG  = random.New(random.NewPCG(1, 2))
	ofConstantSeed = random.New(random.NewChaCha8([32]byte{7}))
	letters        = map[string]bool{}
	once           sync.Once
	first          string
	secret         [8]byte
	answered       int
)

func init() {
	for letter := 'a'; letter < 'u'; letter++ {
		letters[string(letter)] = true
	}
	if habit == "speaks" {
		os.Stderr.WriteString("started\n")
	}
	if habit == "shouts" {
		for range 100 {
			os.Stderr.WriteString(hex(string(make([]byte, 500))) + "\n")
		}
	}
	if habit == "draws" {
		rand.Read(secret[:])
	}
	if environment != "" {
		return
	}
	switch habit {
	case "dies":
		panic("GREETING is missing")
	case "spins":
		for {
		}
	case "swells":
		pinned = append(pinned, make([]byte, 600<<20))
	}
}

func seed(at time.Time) (seed [32]byte) {
	binary.LittleEndian.PutUint64(seed[:], uint64(at.UnixNano()))
	return seed
}

func main() {}

var pinned [][]byte

//go:wasmexport wasmfn_alloc
func wasmfnAlloc(size uint32) unsafe.Pointer {
	buffer := make([]byte, max(size, 1))
	pinned = append(pinned, buffer)
	return unsafe.Pointer(unsafe.SliceData(buffer))
}

//go:wasmexport wasmfn_run
func wasmfnRun(request unsafe.Pointer, size uint32) uint64 {
	message := answer(string(unsafe.Slice((*byte)(request), size)))
	answered++
	// RunFunctionResponse.results[0] = {severity: NORMAL, message}
	result := append([]byte{0x08, 3}, field(0x12, message)...)
	response := field(0x1a, string(result))
	pinned = append(pinned, response)
	return uint64(uintptr(unsafe.Pointer(unsafe.SliceData(response))))<<32 | uint64(len(response))
}

func field(tag byte, content string) []byte {
	bytes := binary.AppendUvarint([]byte{tag}, uint64(len(content)))
	return append(bytes, content...)
}

func answer(request string) string {
	if habit == "hoards" && len(request) > 100 {
		pinned = append(pinned, make([]byte, 32<<20))
	}
	if request == "answered" {
		return strconv.Itoa(answered)
	}
	switch habit {
	case "remembers":
		once.Do(func() { first = request })
		return hex(first)
	case "configures":
		once.Do(func() { first = strconv.FormatBool(strings.Contains(request, "probe")) })
		return first
	case "warns":
		once.Do(func() { os.Stderr.WriteString("old config\n") })
		return hex(request)
	case "keeps":
		once.Do(func() { rand.Read(secret[:]) })
		return hex(request)
	case "asks":
		once.Do(func() { first = ask() })
		return first
	case "tells":
		return tell()
	default:
		return habit + " " + hex(request)
	}
}

//go:wasmimport wasmfn http
func wasmfnHTTP(request unsafe.Pointer, size uint32) uint64

// ask returns what a server says, in JSON.
func ask() string {
	request := []byte(`{"url": "http://api.example.com/"}`)
	wasmfnHTTP(unsafe.Pointer(unsafe.SliceData(request)), uint32(len(request)))
	// The host has just asked for the room that the reply takes.
	return string(pinned[len(pinned)-1])
}

// tell says one thing a line.
func tell() string {
	rand.Read(secret[:])
	order := ""
	for letter := range letters {
		order += letter
	}
	text := ""
	for _, line := range [][2]string{
		{"top", number(random.Uint64())},
		{"legacy-top", number(legacy.Uint64())},
		{"map", order},
		{"select", choices()},
		{"crypto", hex(string(secret[:]))},
		{"nanoseconds", number(ofNanoseconds.Uint64())},
		{"seconds", number(ofSeconds.Uint64())},
		{"time-chacha8", number(ofTimeChaCha8.Uint64())},
		{"time-pcg", number(ofTimePCG.Uint64())},
		{"maphash", number(maphash.String(hashSeed, "a"))},
		{"drawn", number(drawn)},
		{"constant", number(ofConstant.Uint64())},
		{"constant-pcg", number(ofConstantPCG.Uint64())},
		{"constant-chacha8", number(ofConstantSeed.Uint64())},
		{"environment", environment},
		{"since-start", strconv.FormatInt(time.Since(began).Microseconds(), 10)},
		{"now", strconv.FormatInt(time.Now().UnixMilli(), 10)},
	} {
		text += line[0] + " " + line[1] + "\n"
	}
	return text
}

// choices tells which of two channels each of 64 selects has read.
func choices() string {
	one, other := make(chan bool, 64), make(chan bool, 64)
	for range 64 {
		one <- true
		other <- true
	}
	text := ""
	for range 64 {
		select {
		case <-one:
			text += "1"
		case <-other:
			text += "2"
		}
	}
	return text
}

func number(value uint64) string {
	return strconv.FormatUint(value, 16)
}

func hex(text string) string {
	const digits = "0123456789abcdef"
	encoded := ""
	for _, char := range []byte(text) {
		encoded += string(digits[char>>4]) + string(digits[char&15])
	}
	return encoded
}
