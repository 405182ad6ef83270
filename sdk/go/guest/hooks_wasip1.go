//go:build wasmfn

// This file needs the hooks that ./build adds to the standard library; see build_hooks.go.

package wasmfn

import (
	"net/http"
	"runtime"
	"syscall"
	"time"
)

func init() {
	http.WasmfnRoundTrip = roundTripWith
	replayedCallers = func() []uintptr { return syscall.WasmfnReplayedCallers }
	syscall.WasmfnObserve(observe)
	// The hooks record what startup reads, which makes this safe.
	snapshotWithGrants = true
}

const (
	// The module behaves like a pod that receives its first call this long after it has started.
	startupPeriod = 2 * time.Second
	// A fast ticker would otherwise slow down every start.
	maxStartupTimers = 1_000
	maxStartupYields = 100_000
)

// FinishStartup completes the background work that init and main began. ./build calls it after them.
func FinishStartup() {
	if isPaused {
		afterMain = finishBackgroundWork
	} else {
		finishBackgroundWork()
	}
	expectGrants()
}

func finishBackgroundWork() {
	if !runUntilIdle() || !runStartupTimers() {
		deny("threads", "a goroutine that began at startup never blocks, and a module has one thread: "+
			"make it wait for a channel or a timer")
	}
}

// runUntilIdle reports whether all other goroutines have ended or blocked. An HTTP request does not count as blocking.
func runUntilIdle() bool {
	for range maxStartupYields {
		runtime.Gosched()
		if !runtime.WasmfnIsBusy() {
			return true
		}
	}
	return false
}

// runStartupTimers fires the timers of startupPeriod in order, and reports whether the module is then idle. It advances
// the clock instead of waiting. It therefore stops after an HTTP request, which a loop would repeat without a pause.
func runStartupTimers() bool {
	remaining, requestsBefore := startupPeriod.Nanoseconds(), sentRequests
	for range maxStartupTimers {
		nanos, exists := runtime.WasmfnNextTimer()
		if !exists || nanos > remaining || sentRequests > requestsBefore {
			break
		}
		remaining -= nanos
		runtime.WasmfnSkip(nanos)
		if !runUntilIdle() {
			return false
		}
	}
	return true
}
