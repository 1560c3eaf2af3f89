package histories

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/blackbox"
)

// Request is an HTTP request to a node.
type Request = blackbox.Request

// Response is an HTTP response with its complete body.
type Response = blackbox.Response

// as converts v to T, because porcupine's models use untyped values. It panics if v has another type.
func as[T any](v any) T {
	t, ok := v.(T)
	if !ok {
		panic("histories: a value of another type")
	}
	return t
}

// partitionBy returns a function that divides a history into parts whose inputs have the same key.
func partitionBy[I any, K comparable](key func(I) K) func([]porcupine.Operation) [][]porcupine.Operation {
	return func(history []porcupine.Operation) [][]porcupine.Operation {
		parts := map[K][]porcupine.Operation{}
		for _, o := range history {
			k := key(as[I](o.Input))
			parts[k] = append(parts[k], o)
		}
		return slices.Collect(maps.Values(parts))
	}
}

func describe(in, out any) string { return fmt.Sprintf("%+v -> %+v", in, out) }

// mayHaveArrived reports whether a request that failed with err may have reached the node. A refused connection means that
// it did not. Workers get hundreds of those in a second while a node is down, and the check would take too long with so
// many operations of unknown outcome.
func mayHaveArrived(err error) bool { return !errors.Is(err, syscall.ECONNREFUSED) }

// Cluster is the cluster to which the workers send requests.
type Cluster struct {
	Nodes int
	// Prefix is the prefix of all keys. Two histories on one cluster need different prefixes.
	Prefix string
	// Pause is the time that a worker waits before each request.
	Pause time.Duration
	// InStep ends each pause at the next multiple of Pause, so that all workers send at the same moments.
	InStep bool
	// Do sends one request to a node, without retries. After an error the request may or may not
	// have arrived.
	Do func(ctx context.Context, node int, r Request) (Response, error)
}

// Next waits until a worker may send its next request. It returns false if ctx has ended.
func (c Cluster) Next(ctx context.Context) bool {
	pause := c.Pause
	if c.InStep {
		pause = time.Until(time.Now().Truncate(pause).Add(pause))
	}
	return ctx.Err() == nil && (c.Pause == 0 || wait.For(ctx, pause))
}

// Recorder collects a history. It is safe for concurrent use.
type Recorder struct {
	// Done counts operations with a known outcome.
	Done atomic.Int64

	start time.Time
	mu    sync.Mutex
	ops   []porcupine.Operation
}

// NewRecorder returns a recorder. The times in its history are relative to this call.
func NewRecorder() *Recorder { return &Recorder{start: time.Now()} }

// Operations returns the recorded history.
func (r *Recorder) Operations() []porcupine.Operation {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ops
}

// add records an operation and sets its return time. If the outcome is unknown, the return time is in
// the far future, because the operation may take effect at any time after its call.
func (r *Recorder) add(o porcupine.Operation, unknown bool) {
	o.Return = int64(time.Since(r.start))
	if unknown {
		o.Return = 1 << 62
	} else {
		r.Done.Add(1)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ops = append(r.ops, o)
}
