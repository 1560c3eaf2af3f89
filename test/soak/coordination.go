//go:build linux

package soak

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/histories"
)

// figure is a kind of checked response. A run must have some of each kind.
type figure string

const (
	httpTenures    figure = "tenures of a lock through HTTP"
	mutexTenures   figure = "tenures through etcd's concurrency package"
	serviceTenures figure = "tenures through etcd's Lock service"
	httpRenewals   figure = "renewals of leases through HTTP"
	etcdRenewals   figure = "renewals through etcd's API"
	expiries       figure = "expiries whose keys were deleted in one revision"
	etcdOperations figure = "operations of etcd's API in the histories"
	etcdEvents     figure = "events of etcd's watches"
	etcdMarks      figure = "progress marks of etcd's watches"
	etcdSnapshots  figure = "snapshots in etcd's format"
	accountChanges figure = "changes of users and roles"

	clientTenures    figure = "tenures of the Go client's mutexes"
	clientOperations figure = "operations of the Go client in the histories"
	clientIncrements figure = "increments of the Go client, with repetitions"
	batchedCalls     figure = "calls of the Go client that shared requests"
	batchRequests    figure = "requests that they shared"
)

// The run itself counts these.
const (
	targetOutages figure = "outages of the backup target"
	targetChecks  figure = "comparisons of the continuous backup with the cluster"
	rehearsals    figure = "restores of a revision that status called restorable"
	rejectedReads figure = "rejected reads of closed data"
)

var figures = []figure{
	httpTenures, mutexTenures, serviceTenures, httpRenewals, etcdRenewals, expiries, etcdOperations, etcdEvents, etcdMarks,
	etcdSnapshots, accountChanges, clientTenures, clientOperations, clientIncrements, batchedCalls, batchRequests,
}

// fullFigures are those of the stock and the queue.
var fullFigures = []figure{stockChanges, stockRejections, finishedJobs, returnedJobs, lostJobs}

// coordination is the part of a load that uses leases, a lock, etcd's API and batches.
type coordination struct {
	run     *run
	load    *load
	prefix  string // of its own keys
	etcd    etcdClients
	watcher watcher // of the keys in the ledger
	// lagging is set if some nodes belong to a standby, so that a read may be old.
	lagging bool
	// accounts has one writer while the load runs.
	accounts []account
	// checks are more checks of the stopped load. They get its keys.
	checks []func(context.Context, listing) error

	mu        sync.Mutex
	counts    map[figure]int
	writes    []guardedWrite
	abandoned []string // the ids of the leases that their holders left to expire
}

// start starts the clients in wg. They end with ctx.
func (c *coordination) start(ctx context.Context, wg *sync.WaitGroup) (err error) {
	if c.etcd, err = c.run.dialEtcd(ctx); err != nil {
		return err
	}
	repeat := func(f func(i int)) {
		wg.Go(func() {
			for i := 0; wait.For(ctx, 100*time.Millisecond); i++ {
				f(i)
			}
		})
	}
	for _, n := range c.run.nodes {
		repeat(func(int) {
			probe, cancel := context.WithTimeout(ctx, leaseTTL/4)
			defer cancel()
			n.responsive.Store(n.ready(probe) == nil)
			<-probe.Done()
		})
	}
	repeat(func(i int) { c.watchAt(ctx, i%c.run.voters) })
	repeat(func(i int) { c.changeAccount(ctx, i) })
	repeat(func(int) {
		c.checkSnapshot(ctx)
		wait.For(ctx, time.Second)
	})
	viaHTTP, viaEtcd := httpLeases{c.run}, etcdLeases{c}
	repeat(func(int) { c.keepOld(ctx, viaHTTP) })
	for k, api := range []leaseAPI{viaHTTP, viaEtcd, viaHTTP, viaEtcd} {
		// The first lease of the first keeper expires at once, so that a short round has an expiry too.
		repeat(func(i int) { c.keep(ctx, api, time.Duration(min(1, k+i))*rand.N(5*leaseTTL)) })
	}
	for _, who := range []contender{{httpTenures, viaHTTP, c.lockByHTTP}, {mutexTenures, viaEtcd, c.lockByMutex}, {serviceTenures, viaEtcd, c.lockByService}} {
		repeat(func(int) { c.contend(ctx, who) })
	}
	return c.startMutexes(ctx, wg)
}

// pick returns the index of a random voter. It mostly avoids those that are not ready, so that leases survive their faults.
func (r *run) pick() int {
	for _, i := range rand.Perm(r.voters) {
		if r.nodes[i].responsive.Load() || rand.IntN(10) == 0 {
			return i
		}
	}
	return rand.IntN(r.voters)
}

func (c *coordination) client() *clientv3.Client { return c.etcd[c.run.pick()] }

func (c *coordination) count(f figure) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[f]++
}

func (c *coordination) violate(format string, args ...any) {
	c.load.ledger.Violate("%s %s", time.Now().Format(timeFormat), fmt.Sprintf(format, args...))
}

// brief returns the context of one request.
func brief(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, time.Second)
}

// reply has the fields of the HTTP API's responses about leases, locks and transactions.
type reply struct {
	ID, Key, Reason string
	Fence, Revision int64
	Succeeded       bool
	Leases          []struct{ ID, TTL string }
}

// ask sends a request to a random voter. It also decodes the response if it returns an error for its status.
func (r *run) ask(ctx context.Context, method, path, body string) (got reply, err error) {
	response, err := r.send(ctx, r.pick(), histories.Request{Method: method, Path: path, Body: body})
	if err == nil && len(response.Body) > 0 {
		err = json.Unmarshal(response.Body, &got)
	}
	if err == nil && response.Status >= http.StatusMultipleChoices {
		err = errors.New(string(response.Body))
	}
	return got, err
}

// covered returns an error while a figure of the run is zero, unless a rule is broken already. The first fault waits until
// then, because a watch that falls behind the compaction during a fault shows nothing for the rest of its round.
func (c *coordination) covered(context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, f := range slices.Concat(figures, fullFigures) {
		if c.run.tally.figures[f]+c.counts[f] == 0 && c.load.wrongResponses() == nil {
			return fmt.Errorf("the run has checked no %s", f)
		}
	}
	return nil
}

// check checks a stopped load, whose keys got lists.
func (c *coordination) check(ctx context.Context, got listing) error {
	for f, n := range c.counts {
		c.run.tally.figures[f] += n
	}
	if err := c.watcher.agrees(got, c.load.prefix); err != nil {
		return fmt.Errorf("through etcd's API, %w", err)
	}
	err := errors.Join(fencesRise(c.writes), c.awaitExpiries(ctx), c.checkAccounts(ctx))
	for _, check := range c.checks {
		err = errors.Join(err, check(ctx, got))
	}
	return err
}
