package httpapi_test

import (
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"
)

// withShortTimeout runs a scenario in which some steps must outlast timeout, and others must end within it. A stalled machine
// can fail the latter, so a scenario that fails is repeated with twice the timeout. The scenario must derive its waiting times
// from timeout. A fault of the server then fails every attempt, and the last one fails the test.
func withShortTimeout(t *testing.T, timeout time.Duration, scenario func(t testing.TB, timeout time.Duration)) {
	t.Helper()
	for range 4 {
		a := &attempt{TB: t}
		var running sync.WaitGroup
		running.Go(func() { scenario(a, timeout) })
		running.Wait()
		if a.end() {
			return
		}
		timeout *= 2
	}
	scenario(t, timeout)
}

// attempt only logs the failures of a scenario. Those after its end, such as of a cleanup, fail the test.
type attempt struct {
	testing.TB
	mu            sync.Mutex
	failed, ended bool
}

func (a *attempt) end() (passed bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ended = true
	return !a.failed
}

func (a *attempt) Error(args ...any) {
	a.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.failed = true
	if a.Log(args...); a.ended {
		a.Fail()
	}
}

func (a *attempt) Errorf(format string, args ...any) {
	a.Helper()
	a.Error(fmt.Sprintf(format, args...))
}

func (a *attempt) Fatal(args ...any) {
	a.Helper()
	a.Error(args...)
	runtime.Goexit()
}

func (a *attempt) Fatalf(format string, args ...any) {
	a.Helper()
	a.Fatal(fmt.Sprintf(format, args...))
}

// unlessStalled returns the error of try. It repeats a try that failed and took at least patience, the time that the server waits
// for a client, because the client may have stalled for that long. It gives up after five tries.
func unlessStalled(patience time.Duration, try func() error) (err error) {
	for range 5 {
		began := time.Now()
		if err = try(); err == nil || time.Since(began) < patience {
			break
		}
	}
	return err
}
