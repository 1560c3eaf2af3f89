package standby

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"github.com/settkv/sett/scripts/conformance/rig"
	procs "github.com/settkv/sett/scripts/conformance/rig/_procs"
)

// measure prints figures for both kinds of sources. scale multiplies the times and the size of the data.
func measure(t *testing.T, scale string) {
	factor, err := strconv.ParseFloat(scale, 64)
	rig.Must(t, err)
	size, err := strconv.Atoi(cmp.Or(os.Getenv("STANDBY_NODES"), "3"))
	rig.Must(t, err)
	for kind, source := range map[string]func(*testing.T) *site{
		"Etcd": func(t *testing.T) *site {
			return newEtcd(t, etcdOf(t, "3.7"), size, "", "--quota-backend-bytes=8000000000").start()
		},
		"Sett": func(t *testing.T) *site { return newSett(t, size, "").start() },
	} {
		t.Run("Lag"+kind, func(t *testing.T) { measureLag(t, source(t), time.Duration(factor*float64(time.Minute))) })
		t.Run("Copy"+kind, func(t *testing.T) { measureCopy(t, source(t), int(factor*2e9)) })
	}
}

// load calls do from many goroutines, at a rate for all of them, until stop is called or the test ends.
func load(t *testing.T, workers int, perSecond rate.Limit, do func(context.Context)) (stop func()) {
	running, cancel := context.WithCancel(t.Context())
	limiter := rate.NewLimiter(perSecond, workers)
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			for limiter.Wait(running) == nil {
				do(t.Context())
			}
		})
	}
	t.Cleanup(wg.Wait)
	return func() {
		cancel()
		wg.Wait()
	}
}

func (s *site) client() *clientv3.Client {
	c, err := clientv3.New(clientv3.Config{Endpoints: s.endpoints(), Logger: zap.NewNop()})
	rig.Must(s.t, err)
	s.t.Cleanup(func() { c.Close() })
	return c
}

func noise(size int) string {
	b := make([]byte, size)
	rand.Read(b)
	return string(b)
}

func measureLag(t *testing.T, source *site, minute time.Duration) {
	const writers = 256
	var sent, written atomic.Int64
	from := source.client()
	write := func(ctx context.Context) {
		if failure(from.Put(ctx, fmt.Sprint("key/", sent.Add(1)%100_000), noise(256))) == nil {
			written.Add(1)
		}
	}
	rateDuring := func(d time.Duration) float64 {
		written.Store(0)
		<-time.After(d)
		return float64(written.Load()) / d.Seconds()
	}
	stop := load(t, writers, rate.Inf, write)
	highest := rateDuring(minute / 4)
	stop()
	p := newPair(source, len(source.Nodes))
	p.follow()
	defer load(t, writers, rate.Limit(highest/2), write)()

	lags := p.probeLag()
	reached := rateDuring(minute)
	all := lags()
	t.Logf("RESULT at %.0f of at most %.0f writes a second, the lag is %v (p50), %v (p99), %v (most); %d samples",
		reached, highest, all[len(all)/2], all[len(all)*99/100], all[len(all)-1], len(all))

	signal := func(s syscall.Signal) {
		for _, n := range p.standby.Nodes {
			rig.Must(t, n.Signal(s))
		}
	}
	paused := p.standby.revision()
	signal(syscall.SIGSTOP)
	<-time.After(minute)
	missed := source.revision() - paused
	signal(syscall.SIGCONT)
	began, to := time.Now(), p.standby.client()
	written.Store(0)
	rig.Await(t, "a lag below a second", func(ctx context.Context) error {
		rev := source.revision()
		<-time.After(time.Second)
		return failure(to.Get(ctx, "a", clientv3.WithRev(rev), clientv3.WithSerializable()))
	})
	t.Logf("RESULT after a pause of %v and %d revisions, it caught up within %v, at %.0f more writes a second",
		minute, missed, time.Since(began), float64(written.Load())/time.Since(began).Seconds())
}

// probeLag measures the time from the acknowledgement of a write until the standby serves it. stop returns the sorted
// times.
func (p pair) probeLag() (stop func() []time.Duration) {
	from, to := p.source.client(), p.standby.client()
	var lags []time.Duration
	end := load(p.t, 1, 50, func(ctx context.Context) {
		res, err := from.Put(ctx, "probe", "")
		for acknowledged := time.Now(); err == nil; <-time.After(time.Millisecond) {
			var got *clientv3.GetResponse
			got, err = to.Get(ctx, "probe", clientv3.WithSerializable())
			if err == nil && got.Header.Revision >= res.Header.Revision {
				lags = append(lags, time.Since(acknowledged).Round(time.Millisecond))
				return
			}
		}
	})
	return func() []time.Duration {
		end()
		slices.Sort(lags)
		return lags
	}
}

func measureCopy(t *testing.T, source *site, size int) {
	const valueBytes, batch = 10_000, 100
	from := source.client()
	for i := range size / valueBytes / batch {
		var ops []clientv3.Op
		for j := range batch {
			ops = append(ops, clientv3.OpPut(fmt.Sprintf("key/%06d/%d", i, j), noise(valueBytes)))
		}
		rig.Await(t, "a write", func(ctx context.Context) error { return failure(from.Txn(ctx).Then(ops...).Commit()) })
	}
	parent := procs.CgroupOf(fmt.Sprint("sett-standby", os.Getpid()))
	rig.Must(t, parent.Create())
	t.Cleanup(func() { rig.Must(t, parent.Remove()) })
	p := pair{t, source, newSett(t, len(source.Nodes), "")}
	for _, n := range p.standby.Nodes {
		var err error
		n.Cgroup, err = parent.Child(n.ID, 512<<20)
		rig.Must(t, err)
	}
	p.standby.start()
	var most int
	stop := load(t, 1, 20, func(context.Context) {
		for _, n := range p.standby.Nodes {
			most = max(most, n.Cgroup.Count(`(?:rss|anon) (\d+)`, "memory.stat"))
		}
	})
	began := time.Now()
	p.follow()
	stop()
	t.Logf("RESULT the copy of %d MB took %v; a node had at most %d of 512 MiB as anonymous memory",
		size/1e6, time.Since(began), most>>20)
	for _, n := range p.standby.Nodes {
		if !n.Running() {
			t.Fatalf("%s has ended: %v", n.ID, n.Wait())
		}
	}
	p.wantHistory(source.revision())
}
