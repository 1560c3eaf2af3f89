// Command robustness sends the traffic of etcd's robustness tests to an empty cluster, and checks the history against
// their model: linearizability, watches, and reads of the past. The soak test runs it while it injects faults.
//
//	robustness etcd|kubernetes FILE ENDPOINT...
//
// It prints a line when the traffic has started, and stops the traffic at the end of its standard input. All members
// must then be healthy. It prints a verdict as JSON, or exits with 1 and leaves the history in FILE.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

func main() {
	if len(os.Args) < 4 || mixes[os.Args[1]] == nil {
		fmt.Fprintln(os.Stderr, "usage: robustness etcd|kubernetes FILE ENDPOINT...")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(mix, file string, endpoints []string) error {
	h, err := record(context.Background(), endpoints, mixes[mix], func() error {
		fmt.Println("started")
		_, err := io.Copy(io.Discard, os.Stdin)
		return err
	})
	if err != nil {
		return err
	}
	v, err := h.check(20 * time.Second)
	if err != nil {
		text, failed := json.MarshalIndent(h, "", " ")
		return errors.Join(err, failed, os.WriteFile(file, text, 0o600))
	}
	return json.NewEncoder(os.Stdout).Encode(v)
}

var mixes = map[string]traffic.Traffic{"etcd": traffic.EtcdPutDeleteLease, "kubernetes": traffic.Kubernetes}

// record runs reads, writes, watches and compactions on every member of an empty cluster until during returns.
func record(ctx context.Context, endpoints []string, mix traffic.Traffic, during func() error) (*history, error) {
	traffic.RequestTimeout = time.Second
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	quiet, clients := zap.NewNop(), client.NewSet(identity.NewIDProvider(), time.Now())
	defer clients.Close()
	if err := traffic.CheckEmptyDatabaseAtStart(ctx, quiet, endpoints, clients); err != nil {
		return nil, err
	}
	plain, err := clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: quiet})
	if err != nil {
		return nil, err
	}
	defer plain.Close()
	own, err := clients.NewClient(endpoints)
	if err != nil {
		return nil, err
	}

	var log changeLog
	last, watched, logged := make(chan int64, 1), make(chan error, 1), make(chan error, 1)
	go func() { logged <- log.follow(ctx, plain) }()
	go func() {
		watched <- client.CollectClusterWatchEvents(ctx, client.CollectClusterWatchEventsParam{
			Lg: quiet, Endpoints: endpoints, MaxRevisionChan: last, ClientSet: clients,
		})
	}()
	var wg sync.WaitGroup
	load, finish := traffic.KeyValueMedium, make(chan struct{})
	pace := rate.NewLimiter(rate.Limit(load.MaximalQPS), 20)
	keys, objects := traffic.NewKeyStore(10, "key"), traffic.NewKubernetesStorage()
	wg.Go(func() { log.compact(ctx, own, finish) })
	err = errors.Join(
		traffic.SimulateKeyValueTraffic(ctx, &wg, &load, endpoints, clients, mix, traffic.RunTrafficLoopParam{
			QPSLimiter: pace, IDs: clients.IdentityProvider(), LeaseIDStorage: identity.NewLeaseIDStorage(),
			KeyStore: keys, Storage: objects, Finish: finish,
			NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(load.MaxNonUniqueRequestConcurrency),
		}),
		traffic.SimulateWatchTraffic(ctx, &wg, &traffic.WatchDefault, endpoints, clients, mix, traffic.RunWatchLoopParam{
			Config: traffic.WatchDefault, QPSLimiter: pace, KeyStore: keys, Storage: objects, Finish: finish,
			Logger: quiet,
		}),
		during())
	close(finish)
	wg.Wait()
	if err != nil {
		return nil, err
	}

	last <- put(ctx, own, "last")
	if err := <-watched; err != nil {
		return nil, err
	}
	h := &history{Reports: clients.Reports(), UniqueRevisions: mix.ExpectUniqueRevision()}
	put(ctx, plain, endOfLog) // no recorded client sees this write
	if err := <-logged; err != nil {
		return nil, err
	}
	h.Changes = log.changes
	return h, nil
}

// put writes a key until that succeeds or ctx ends, and returns the revision.
func put(ctx context.Context, store clientv3.KV, key string) int64 {
	for try := 0; ctx.Err() == nil; try++ {
		request, cancel := context.WithTimeout(ctx, traffic.RequestTimeout)
		got, err := store.Put(request, key, fmt.Sprint(try))
		if err == nil {
			cancel()
			return got.Header.Revision
		}
		<-request.Done()
		cancel()
	}
	return 0
}

// changeLog collects the events of all revisions through one more watch. They tell which of the failed writes took
// effect; etcd's own tests read that from the files of its servers.
type changeLog struct {
	changes [][]*clientv3.Event // by revision, from firstChange on
	seen    atomic.Int64        // the last revision in changes
}

const (
	// firstChange is the revision of the first write to a cluster.
	firstChange = 2
	// endOfLog is the key whose write ends a changeLog.
	endOfLog = "end"
)

// follow collects the changes before the write of endOfLog.
func (l *changeLog) follow(ctx context.Context, c *clientv3.Client) error {
	all := c.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(firstChange), clientv3.WithPrevKV())
	for got := range all {
		if err := got.Err(); err != nil {
			return fmt.Errorf("the watch of all changes: %w", err)
		}
		for _, e := range got.Events {
			if string(e.Kv.Key) == endOfLog {
				return nil
			}
			i := int(e.Kv.ModRevision - firstChange)
			if i == len(l.changes) {
				l.changes = append(l.changes, nil)
			} else if i != len(l.changes)-1 {
				return fmt.Errorf("the watch of all changes shows revision %d after %d", e.Kv.ModRevision, l.seen.Load())
			}
			l.changes[i] = append(l.changes[i], e)
			l.seen.Store(e.Kv.ModRevision)
		}
	}
	return errors.New("the watch of all changes has ended")
}

// compact compacts the history regularly until finish is closed. Unlike etcd's traffic, it never overtakes the log.
func (l *changeLog) compact(ctx context.Context, c *client.RecordingClient, finish <-chan struct{}) {
	for asked := int64(0); ; {
		select {
		case <-finish:
			return
		case <-time.After(traffic.CompactionDefault.Period):
		}
		if seen := l.seen.Load(); seen > asked {
			asked = seen
			request, cancel := context.WithTimeout(ctx, traffic.RequestTimeout)
			_, _ = c.Compact(request, asked) // the history has the outcome
			cancel()
		}
	}
}
