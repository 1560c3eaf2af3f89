package testcluster

import (
	"context"
	"fmt"
	"net/http"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/test/long"
)

const module = "github.com/settkv/sett/"

// nameOf returns the name of a function in the result of heapBy. Unlike a string, it follows a function that moves.
func nameOf(function any) string {
	return strings.TrimPrefix(runtime.FuncForPC(reflect.ValueOf(function).Pointer()).Name(), module)
}

// heapBy returns the size of the sampled live objects that each function of this module has allocated, itself or through
// the standard library. Objects of some MiB are always sampled.
func heapBy() map[string]int64 {
	runtime.GC()
	n, _ := runtime.MemProfile(nil, false)
	records := make([]runtime.MemProfileRecord, 2*n+100)
	n, _ = runtime.MemProfile(records, false)
	bytes := map[string]int64{}
	for _, r := range records[:min(n, len(records))] {
		frames := runtime.CallersFrames(r.Stack())
		for more := true; more; {
			var f runtime.Frame
			f, more = frames.Next()
			if name, ours := strings.CutPrefix(f.Function, module); ours {
				bytes[name] += r.InUseBytes()
				break
			}
		}
	}
	return bytes
}

// With too many copies, the heap reaches the memory limit, and the garbage collector takes all of the CPU.
func TestLeaderFreesABigCommandWhileItIsApplied(t *testing.T) {
	long.Test(t)
	const keys, keyBytes = 20_000, 400
	const copyBytes = keys * keyBytes
	c := Start(t, 1, seedOf(t))
	ops := make([]string, keys)
	for i := range ops {
		ops[i] = fmt.Sprintf(`{"put":{"key":"%0*d","value":"v"}}`, keyBytes, i)
	}
	request := Request{Method: http.MethodPost, Path: "/v1/txn?timeout=60s", Body: `{"then":[` + strings.Join(ops, ",") + "]}"}
	// A collection that begins just before Apply finds the copies too, so one collection without them is enough.
	var freed atomic.Bool
	var sampling sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer sampling.Wait()
	defer stop()
	sampling.Go(func() {
		for ctx.Err() == nil && !freed.Load() {
			heap := heapBy()
			applying := heap["fsm.(*txn).set"] > 0 // it allocates the new records
			copies := heap[nameOf(command.EncodeTxn)] + heap[nameOf(command.EncodePermitted)] + heap[nameOf(command.JoinParts)]
			freed.Store(applying && copies < copyBytes)
		}
	})
	for i := 0; !freed.Load(); i++ {
		if i == 10 {
			t.Fatal("the encoded command was in memory whenever it was applied")
		}
		c.must(c.Nodes[0], request)
	}
}
