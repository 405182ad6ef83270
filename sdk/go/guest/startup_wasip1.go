package wasmfn

import (
	"os"
	"slices"
)

// A snapshot never has a variable from a credential. If main reads one, it therefore pauses there, and each call
// continues it. A run without a snapshot takes the same steps, so its result is the same.
var (
	// The names in requires.env of the module manifest.
	requestedVariables []string
	// Only main and other goroutines can pause. An init function must return before the snapshot is taken.
	mayPause bool
	isPaused bool
	// The rest of the startup, if it is paused.
	afterMain = func() {}

	paused       = make(chan struct{})
	callBegan    = make(chan struct{})
	mainReturned = make(chan struct{})
)

// RequestVariables takes the names in requires.env. ./build calls it in a variable's initializer, which precedes main.
func RequestVariables(names ...string) bool {
	requestedVariables = names
	return true
}

// StartMain runs main until it calls Serve or pauses. ./build calls it after all other init functions.
func StartMain() {
	if mainFunc == nil {
		return
	}
	os.Args = append([]string{"function"}, mainArgs...)
	mayPause = len(requestedVariables) > 0
	go func() {
		mainFunc()
		close(mainReturned)
	}()
	waitForServe(paused)
	mayPause = isPaused
}

func waitForServe(orElse <-chan struct{}) {
	select {
	case <-serving:
	case <-orElse:
	case <-mainReturned:
		panic("main returned without calling Serve: check wasmfn.Args in module.go")
	}
}

// pauseBeforeReading blocks until the call begins, if startup is about to read a requested variable.
func pauseBeforeReading(names ...string) {
	isRequested := func(name string) bool { return slices.Contains(requestedVariables, name) }
	if !mayPause || !slices.ContainsFunc(names, isRequested) {
		return
	}
	if !isPaused {
		isPaused = true
		close(paused)
	}
	<-callBegan
}

// continueStartup is the first step of a call.
func continueStartup() {
	if !isPaused {
		return
	}
	mayPause, isPaused = false, false
	close(callBegan)
	waitForServe(nil)
	afterMain()
}
