// Work that fails or stays unfinished outside the main call. It is added to examples/go, beside http_fn.go.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"runtime"
	"sync"
	"time"

	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
	"github.com/crossplane/function-sdk-go/response"
)

func fail() { panic("no region") }

func runBackgroundCase(ctx context.Context, name string, rsp *fnv1.RunFunctionResponse) (*fnv1.RunFunctionResponse, error) {
	switch name {
	case "panic":
		fail()
	case "awaitedGoroutine":
		var group sync.WaitGroup
		group.Add(1)
		go func() {
			// This wakes the main call while the panic is under way.
			defer group.Done()
			fail()
		}()
		group.Wait()
	case "unscheduledGoroutine":
		go fail()
	case "nestedGoroutines":
		values := make(chan int)
		go func() {
			go func() { values <- 1 }()
			<-values
			go fail()
		}()
	case "afterFunc":
		time.AfterFunc(0, fail)
	case "afterContext":
		context.AfterFunc(ctx, fail)
	case "exitInGoroutine":
		go os.Exit(0)
	case "exit":
		os.Exit(0)
	case "logFatal":
		log.Fatal("no region")
	case "goexit":
		runtime.Goexit()
	case "deadlock":
		<-make(chan int)
	case "errorWithResponse":
		return rsp, errors.New("no region")
	case "invalidResponse":
		response.Normal(rsp, "\xff")
	case "nilResponse":
		return nil, nil
	case "unfinishedWork":
		time.AfterFunc(time.Hour, fail)
		go func() { select {} }()
		go func() {
			for ctx.Err() == nil {
				runtime.Gosched()
			}
		}()
		go runtime.Goexit()
	case "recoveredPanic":
		go func() {
			defer func() { _ = recover() }()
			fail()
		}()
	}
	response.Normal(rsp, "main")
	return rsp, nil
}
