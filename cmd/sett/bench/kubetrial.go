package bench

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/settkv/sett/internal/wait"
)

type etcdClient = *clientv3.Client

// apiServers is the number of connections that share the requests of a load, and of the watchers of a resource.
const apiServers = 3

// trial is one run of a load. As with testing.T, a method that fails ends the calling goroutine. It also ends the trial,
// whose other goroutines then end at their next request or wait.
type trial struct {
	KubeConfig
	load string
	rows []rowInfo // to measure
	note string    // of the next rows

	ctx        context.Context // ends with the trial
	stop       context.CancelCauseFunc
	goroutines sync.WaitGroup
	clients    []etcdClient
	conns      []etcdClient // all that dial has opened

	mu      sync.Mutex
	granted []clientv3.LeaseID
}

var errFinished = errors.New("the load has finished")

// execute calls run, and waits for all goroutines of the trial. It returns the first failure.
func (t *trial) execute(ctx context.Context, run func(*trial)) error {
	t.ctx, t.stop = context.WithCancelCause(ctx)
	t.goroutines.Go(func() {
		t.clients = t.dial(apiServers)
		run(t)
		t.stop(errFinished)
	})
	t.goroutines.Wait()
	for _, c := range t.conns {
		_ = c.Close() // all responses have arrived
	}
	if err := context.Cause(t.ctx); !errors.Is(err, errFinished) {
		return err
	}
	return nil
}

// dial opens n connections, to the endpoints in turn. Only the trial's first goroutine may call it.
func (t *trial) dial(n int) []etcdClient {
	for i := range n {
		one := t.Target
		one.Endpoints = one.Endpoints[i%len(one.Endpoints):][:1]
		c, err := DialEtcd(one)
		t.must(err)
		t.conns = append(t.conns, c)
		t.get(c, t.Prefix) // so that no row measures the handshake
	}
	return t.conns[len(t.conns)-n:]
}

// client returns the connection for the request with the number i.
func (t *trial) client(i int) etcdClient { return t.clients[i%len(t.clients)] }

// must fails if err is not nil, or if the trial has ended.
func (t *trial) must(err error) {
	if err != nil {
		t.stop(err)
	}
	if t.ctx.Err() != nil {
		runtime.Goexit()
	}
}

// check fails unless the store has kept a rule.
func (t *trial) check(kept bool, rule string) {
	if !kept {
		t.must(fmt.Errorf("wrong result: expected that %s", rule))
	}
}

func (t *trial) expect(what string, got, want int) {
	if got != want {
		t.must(fmt.Errorf("wrong result: %s is %d instead of %d", what, got, want))
	}
}

// deadline returns a timer that ends the trial after the timeout, unless the caller resets or stops it.
func (t *trial) deadline(awaited string) *time.Timer {
	return time.AfterFunc(t.Target.Timeout, func() { t.stop(fmt.Errorf("waited %v for %s", t.Target.Timeout, awaited)) })
}

// await blocks until a count reaches n. It fails if the count does not change within the timeout.
func (t *trial) await(awaited string, count func() int64, n int) {
	timer := t.deadline(awaited)
	defer timer.Stop()
	for last := count(); last < int64(n); {
		t.sleep(2 * time.Millisecond)
		if now := count(); now != last {
			last = now
			timer.Reset(t.Target.Timeout)
		}
	}
}

func (t *trial) sleep(d time.Duration) {
	if d > 0 {
		wait.For(t.ctx, d)
	}
	t.must(nil)
}

// pause sleeps for so many milliseconds, or less at a small scale.
func (t *trial) pause(ms int) { t.sleep(time.Duration(t.few(ms)) * time.Millisecond) }

// settle keeps the background work of earlier writes out of the next row.
func (t *trial) settle() {
	if t.Settle != nil {
		t.Settle(t.ctx)
	} else {
		t.pause(1000)
	}
}

// size returns n times the scale, and at least 1.
func (t *trial) size(n int) int { return max(1, int(float64(n)*t.Scale)) }

// few is like size for a number that must not grow with the scale.
func (t *trial) few(n int) int { return min(n, t.size(n)) }
