package wasmfn

import (
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"unsafe"
)

// The optional exports of guest ABI v1.

//go:wasmexport wasmfn_warm_up_request
func wasmfnWarmUpRequest() uint64 {
	request, err := warmUpRequest()
	if err != nil {
		panic(err)
	}
	return pin(request)
}

//go:wasmexport wasmfn_before_snapshot
func wasmfnBeforeSnapshot() {
	pinned = nil
	runtime.GC()
}

//go:wasmimport wasi_snapshot_preview1 environ_sizes_get
func environSizesGet(count, size unsafe.Pointer) uint32

//go:wasmimport wasi_snapshot_preview1 environ_get
func environGet(pointers, text unsafe.Pointer) uint32

// wasmfnResume loads this call's environment, because Go reads it only when it starts.
//
//go:wasmexport wasmfn_resume
func wasmfnResume() bool {
	var count, size uint32
	if !snapshotWithGrants || environSizesGet(unsafe.Pointer(&count), unsafe.Pointer(&size)) != 0 {
		return false
	}
	pointers, text := make([]uint32, count+1), make([]byte, size+1)
	if environGet(unsafe.Pointer(&pointers[0]), unsafe.Pointer(&text[0])) != 0 {
		return false
	}
	for _, variable := range strings.Split(string(text), "\x00")[:count] {
		name, value, _ := strings.Cut(variable, "=")
		// Without the snapshot, init would have replaced a variable that is set, and the runtime would have read its own.
		if _, isSet := os.LookupEnv(name); isSet || runtimeVariables[name] || os.Setenv(name, value) != nil {
			return false
		}
	}
	return true
}

var runtimeVariables = map[string]bool{
	"GODEBUG": true, "GOGC": true, "GOMEMLIMIT": true, "GOTRACEBACK": true, "PWD": true, "TZ": true,
}

const (
	// Below this limit, code and static data leave too little memory for garbage.
	minTunedLimit = 64 << 20
	// Beyond this, touching new memory costs more than a collection.
	maxUncollected = 64 << 20

	defaultGCPercent = 100
)

// wasmfnSetMemoryLimit postpones the first garbage collection. The instance ends after one request, so most calls need none.
//
//go:wasmexport wasmfn_set_memory_limit
func wasmfnSetMemoryLimit(limit uint64) {
	if limit < minTunedLimit || debug.SetMemoryLimit(-1) != math.MaxInt64 {
		return
	}
	if percent := debug.SetGCPercent(-1); percent != defaultGCPercent {
		debug.SetGCPercent(percent) // The function chose its own setting.
		return
	}
	debug.SetMemoryLimit(int64(min(limit/2, maxUncollected)))
	// Soon after that collection, Go's defaults apply again: a heap near the limit would be collected continuously.
	runtime.SetFinalizer(new([32]byte), func(*[32]byte) {
		debug.SetGCPercent(defaultGCPercent)
		debug.SetMemoryLimit(math.MaxInt64)
	})
}
