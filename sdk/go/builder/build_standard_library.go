//go:build ignore

// The files that the build adds to the standard library, for the hooks in build_hooks.go and for the adapter.

package main

import "fmt"

const unsupportedGo = "this Go version is not supported (the adapter supports Go 1.27)"

// standardAdditions has one new file for each import path.
var standardAdditions = map[string]string{
	"net":      netAddition,
	"net/http": httpAddition,
	"runtime":  runtimeAddition,
	"syscall":  syscallAddition,
	"time":     timeAddition,
}

// podVariables are set in every function pod, by Crossplane or by the container runtime.
var podVariables = []string{
	"HOME=/home/nonroot",
	"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
	"TLS_SERVER_CERTS_DIR=/tls/server",
}

var syscallAddition = `package syscall

import "runtime"

// This precedes every init function. Go uses the first entry for a name, so the step's variables take precedence.
var _ = func() bool {
	envs = append(envs, ` + fmt.Sprintf("%#v", podVariables) + `...)
	return true
}()

type wasmfnEvent struct {
	event, subject string
	callers        []uintptr
}

var (
	wasmfnObserver func(event, subject string)
	// The events of packages that are initialized before the adapter.
	wasmfnBacklog []wasmfnEvent
	// The stack of the past event that the observer is handling. Only a path has one.
	WasmfnReplayedCallers []uintptr
)

// WasmfnObserve passes all past and future events to observer.
func WasmfnObserve(observer func(event, subject string)) {
	wasmfnObserver = observer
	for _, entry := range wasmfnBacklog {
		WasmfnReplayedCallers = entry.callers
		observer(entry.event, entry.subject)
	}
	wasmfnBacklog, WasmfnReplayedCallers = nil, nil
}

func WasmfnReport(event, subject string) {
	if wasmfnObserver != nil {
		wasmfnObserver(event, subject)
		return
	}
	var callers []uintptr
	if event == "path" {
		callers = make([]uintptr, 32)
		callers = callers[:runtime.Callers(1, callers)]
	}
	wasmfnBacklog = append(wasmfnBacklog, wasmfnEvent{event, subject, callers})
}

func wasmfnReportPath(event, path string) {
	if isAbs(path) {
		WasmfnReport(event, joinPath("/", path))
	} else if path != "" {
		WasmfnReport(event, joinPath(cwd, path))
	}
}
`

const netAddition = `package net

import "syscall"

// Under WASI, Go connects only to the program's own listeners, and only without Dialer.Control.
func wasmfnReportPeer(peer sockaddr, hasControl bool) {
	if _, isOwn := sockets.Load(fakeAddr(peer)); !isOwn || hasControl {
		syscall.WasmfnReport("socket", "")
	}
}
`

const httpAddition = `package http

var WasmfnRoundTrip func(*Transport, *Request) (*Response, error)

func wasmfnIsRouted(req *Request) bool {
	return WasmfnRoundTrip != nil && req.URL != nil && (req.URL.Scheme == "http" || req.URL.Scheme == "https")
}
`

const timeAddition = `package time

import (
	"internal/stringslite"
	"syscall"
)

// wasmfnLoadLocal applies TZ as on Linux, where an unknown zone means UTC.
func wasmfnLoadLocal() bool {
	name, isSet := syscall.Getenv("TZ")
	name = stringslite.TrimPrefix(name, ":")
	if !isSet || name == "/etc/localtime" {
		return false
	}
	zone, err := loadLocation(stringslite.TrimPrefix(name, "/usr/share/zoneinfo/"), nil)
	if err == nil {
		localLoc = *zone
		localLoc.name = name
		return true
	}
	if stringslite.HasPrefix(name, "/") {
		syscall.WasmfnReport("zone", "")
	}
	localLoc.name = "UTC"
	return true
}
`

const runtimeAddition = `package runtime

var wasmfnSkippedNanos int64

// WasmfnSkip advances the monotonic clock.
func WasmfnSkip(nanos int64) {
	wasmfnSkippedNanos += nanos
}

// WasmfnNextTimer returns the time until the next timer, if there is one.
func WasmfnNextTimer() (nanos int64, exists bool) {
	when := getg().m.p.ptr().timers.wakeTime()
	return max(when-nanotime(), 0), when != 0
}

// WasmfnIsBusy reports whether another goroutine of the program can run, or waits only for the garbage collector.
func WasmfnIsBusy() bool {
	for _, gp := range allgs {
		status := readgstatus(gp) &^ _Gscan
		isBusy := status == _Grunnable || status == _Gpreempted
		if status == _Gwaiting && gcphase != _GCoff {
			reason := gp.waitreason
			isBusy = reason == waitReasonGCAssistWait || reason == waitReasonWaitForGCCycle || reason == waitReasonSemacquire
		}
		if isBusy && !isSystemGoroutine(gp, true) {
			return true
		}
	}
	return false
}
`
