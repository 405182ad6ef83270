package wasmfn

import (
	"encoding/json"
	"fmt"
	"path"
	"runtime"
	"strings"
	"unsafe"
)

// A denial is a failure that only the sandbox causes. The runtime fails the call even if the function handles the error,
// unless fallbacks in wasmfn.yaml lists the feature.
type denial struct{ feature, reason string }

const clusterVariable = "KUBERNETES_SERVICE_HOST"

const noCluster = "a module has no access to the Kubernetes API: request resources from Crossplane with Requirements (see docs/migration-recipes.md)"

// deniedEvents are the events of build_hooks.go that are always denials.
var deniedEvents = map[string]denial{
	"dns":        {"sockets", "a module cannot look up a hostname: use net/http, in main or in a call"},
	"kubernetes": {"kubernetes", noCluster},
	"owner":      {"files", "a module cannot change the owner of a file: remove the call"},
	"pipe":       {"processes", "a module has no pipes or processes: use io.Pipe, or a Go library"},
	"plugin":     {"apis", "a module cannot load a plugin: import its package"},
	"process":    {"processes", "a module cannot start a process: use a Go library"},
	"roots":      {"apis", "a module has no system CA certificates: embed them, and set VerifyOptions.Roots"},
	"socket":     {"sockets", "a module cannot open a network connection: use net/http, in main or in a call"},
	"zone":       {"env", "TZ names a file, which a module does not have: set it to a zone, such as Asia/Tokyo"},
}

// observe handles an event of the hooks in build_hooks.go.
func observe(event, subject string) {
	switch event {
	case "environment":
		pauseBeforeReading(requestedVariables...)
		usedEnvironment = true
	case "variable":
		pauseBeforeReading(subject)
		usedVariables.Store(subject, true)
		// The function tests whether it runs in a cluster. Libraries do that too, for example to label their logs.
		if subject == clusterVariable && isInMainModule(callerPosition()) {
			deny("kubernetes", "the function reads KUBERNETES_SERVICE_HOST, but "+noCluster)
		}
	case "path":
		checkPath(path.Clean(subject))
	case "write":
		checkWrite(path.Clean(subject))
	default:
		deny(deniedEvents[event].feature, deniedEvents[event].reason)
	}
}

// deny reports a denial. The reason must be the same in every call, and contain no secret.
func deny(feature, reason string) {
	if position := callerPosition(); position != "" {
		reason += " (at " + position + ")"
	}
	line, _ := json.Marshal(map[string]any{"msg": "wasmfn.denied", "kv": []string{"feature", feature, "reason", reason}})
	sendReserved(string(line))
}

// requestStrictRun makes the runtime also fail the call for the denials that only it sees. Go cannot handle a denied
// allocation, so memory is not listed.
func requestStrictRun() {
	sendReserved(`{"msg":"wasmfn.strict","kv":["features","http,files"]}`)
}

func sendReserved(line string) {
	const debugLevel = 1
	wasmfnLog(debugLevel, unsafe.Pointer(unsafe.StringData(line)), uint32(len(line)))
}

// callerPosition returns the innermost caller outside the standard library and the adapter, or "".
func callerPosition() string {
	for _, frame := range callerFrames() {
		if isProgram(frame) {
			return fmt.Sprintf("%s:%d", frame.File, frame.Line)
		}
	}
	return ""
}

// callerFrames returns the stack of the current event, innermost first, without the adapter's frames.
func callerFrames() []runtime.Frame {
	callers := replayedCallers()
	if callers == nil {
		callers = make([]uintptr, 32)
		callers = callers[:runtime.Callers(1, callers)]
	}
	var found []runtime.Frame
	adapter := adapterDirectory()
	for frames, hasMore := runtime.CallersFrames(callers), true; hasMore; {
		var frame runtime.Frame
		frame, hasMore = frames.Next()
		if path.Dir(frame.File) != adapter && !strings.HasSuffix(frame.File, "z_wasmfn.go") {
			found = append(found, frame)
		}
	}
	return found
}

// replayedCallers returns the stack of an event that preceded the adapter's initialization, and otherwise nil.
var replayedCallers = func() []uintptr { return nil }

func adapterDirectory() string {
	_, file, _, _ := runtime.Caller(0)
	return path.Dir(file)
}

// isProgram reports whether a frame is outside the standard library, whose paths do not begin with a domain.
func isProgram(frame runtime.Frame) bool {
	root, _, _ := strings.Cut(frame.File, "/")
	project := path.Dir(adapterDirectory())
	return strings.Contains(root, ".") || strings.Contains(frame.File, "@") || strings.HasPrefix(frame.File, project+"/")
}

// isInMainModule relies on -trimpath, which puts a version into the path of each dependency.
func isInMainModule(position string) bool {
	return position != "" && !strings.Contains(position, "@")
}
