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
	if len(request) == 0 {
		return 0
	}
	pinned = append(pinned, request)
	return uint64(uintptr(unsafe.Pointer(unsafe.SliceData(request))))<<32 | uint64(len(request))
}

//go:wasmexport wasmfn_before_snapshot
func wasmfnBeforeSnapshot() {
	warmUpLibraries()
	pinned = nil
	runtime.GC()
	rejectWarmUpWithGrants()
}

//go:wasmimport wasi_snapshot_preview1 environ_sizes_get
func environSizesGet(count, size unsafe.Pointer) uint32

//go:wasmimport wasi_snapshot_preview1 environ_get
func environGet(pointers, text unsafe.Pointer) uint32

// wasmfnResume loads this call's environment, because Go reads it only when it starts.
//
//go:wasmexport wasmfn_resume
func wasmfnResume() bool {
	mayPause = false
	if usedTmp && hasTmp() {
		return false
	}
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
		if usedVariable(name) {
			return false
		}
		// Without the snapshot, init would have replaced a variable that is set, and the runtime would have read its own.
		if _, isSet := os.LookupEnv(name); isSet || runtimeVariables[name] || os.Setenv(name, value) != nil {
			return false
		}
		// The function has not read it.
		usedVariables.Delete(name)
	}
	return true
}

var runtimeVariables = map[string]bool{
	"GODEBUG": true, "GOGC": true, "GOMEMLIMIT": true, "GOTRACEBACK": true, "PWD": true, "TZ": true,
}

const (
	defaultGCPercent = 100
	// The first collection comes at 32 MiB or later. Beyond that, touching new memory costs more than collecting.
	tunedGCPercent = 800
	// The part of a small limit that static data and fragmentation may take.
	reserve = 32 << 20
)

// wasmfnSetMemoryLimit postpones garbage collection. The instance ends after one request, so most calls need none.
//
//go:wasmexport wasmfn_set_memory_limit
func wasmfnSetMemoryLimit(limit uint64) {
	if limit < 2*reserve || debug.SetMemoryLimit(-1) != math.MaxInt64 {
		return
	}
	if percent := debug.SetGCPercent(tunedGCPercent); percent != defaultGCPercent {
		debug.SetGCPercent(percent) // The function chose its own setting.
		return
	}
	debug.SetMemoryLimit(int64(limit - max(reserve, limit/4)))
}
