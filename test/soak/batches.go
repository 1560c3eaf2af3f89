//go:build linux

package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/histories"
	"github.com/settkv/sett/wire"
)

const (
	// The goroutines of a group contend for the same keys. Groups are small, because the time to check a history grows
	// exponentially with its concurrent operations.
	crowdGroups, groupSize = 8, 3
	crowdCounters          = 8
	// crowdPause is the interval at which all goroutines call at once.
	crowdPause = 200 * time.Millisecond
)

// crowd is many goroutines that share one Go client, so that their calls go in batches.
type crowd struct {
	*coordination
	sett *client.Client
}

// startCrowd starts the goroutines in wg. They end with ctx. clients numbers the clients in the history of the registers.
func (c *coordination) startCrowd(ctx context.Context, wg *sync.WaitGroup, clients *atomic.Int64) error {
	// The client batches only with a plain http.Transport, whose Proxy function is the one hook that sees every request.
	transport := &http.Transport{
		MaxIdleConnsPerHost: crowdGroups*groupSize + crowdCounters, Proxy: c.noteRequest,
		TLSClientConfig: c.run.trust.Clone(), DialContext: c.run.holdback.dial,
	}
	context.AfterFunc(ctx, transport.CloseIdleConnections)
	sett, err := client.New(client.Config{Endpoints: urls(c.run.nodes), HTTPClient: &http.Client{Transport: transport}})
	if err != nil {
		return err
	}
	w := crowd{c, sett}
	on := histories.Cluster{Nodes: c.run.voters, Pause: crowdPause, InStep: true, Do: w.execute}
	for i := range uint64(crowdGroups * groupSize) {
		group := on
		group.Prefix = fmt.Sprintf("%scrowd%d/", c.prefix, i/groupSize)
		rng := rand.New(rand.NewPCG(c.run.seed, uint64(c.run.round)<<32+i+1))
		wg.Go(func() { c.load.registers.RegisterWorker(ctx, group, rng, clients) })
	}
	for i := range int64(crowdCounters) {
		wg.Go(func() { w.countUp(ctx, on, 1000+i) })
	}
	w.startStock(ctx, wg)
	w.startQueue(ctx, wg)
	return nil
}

// persist retries a valid write that has an idempotency key. It reports whether that succeeded before ctx ended.
func (w crowd) persist(ctx context.Context, write func(context.Context) error) bool {
	return retry(ctx, "a write", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 1500*time.Millisecond)
		defer cancel()
		err := write(ctx)
		if errors.Is(err, kv.ErrConflict) {
			w.violate("a valid write or its retry was rejected: %v", err)
		}
		return err
	}) == nil
}

// aloneKey is the key of a *atomic.Bool in the context of a call. It is set if the call had a request of its own.
type aloneKey struct{}

// noteRequest counts a batch, or marks the call that req belongs to. It chooses no proxy.
func (c *coordination) noteRequest(req *http.Request) (proxy *url.URL, _ error) {
	if req.URL.Path == wire.BatchPath {
		c.count(batchRequests)
	} else if alone, ok := req.Context().Value(aloneKey{}).(*atomic.Bool); ok {
		alone.Store(true)
	}
	return proxy, nil
}

// call makes one call of the client. If the store has decided it, call counts it as f, and as batched if it had no request of its own.
func (w crowd) call(ctx context.Context, f figure, do func(context.Context) error) error {
	var alone atomic.Bool
	err := do(context.WithValue(ctx, aloneKey{}, &alone))
	if err == nil || errors.Is(err, kv.ErrNotFound) || errors.Is(err, kv.ErrPreconditionFailed) {
		w.count(f)
		if !alone.Load() {
			w.count(batchedCalls)
		}
	}
	return err
}

// execute executes a request of histories.RegisterWorker through the client, which chooses the node and retries. It returns
// the response of the HTTP API.
func (w crowd) execute(ctx context.Context, _ int, h histories.Request) (histories.Response, error) {
	key, _, _ := strings.Cut(strings.TrimPrefix(h.Path, "/v1/kv/"), "?")
	got := histories.Response{Status: http.StatusNoContent}
	var written client.WriteResult
	var item kv.Item
	var o client.WriteOptions
	if expected, _ := wire.ParseETag(h.Header.Get("If-Match")); expected != 0 {
		o.IfMatch = expected
	}
	err := w.call(ctx, clientOperations, func(ctx context.Context) (err error) {
		switch h.Method {
		case http.MethodGet:
			got.Status = http.StatusOK
			item, _, err = w.sett.Get(ctx, key, kv.ReadOptions{})
		case http.MethodDelete:
			written, err = w.sett.Delete(ctx, key, client.WriteOptions{})
		default:
			written, err = w.sett.Put(ctx, key, []byte(h.Body), o)
		}
		return err
	})
	switch failure, known := errors.AsType[*kv.Error](err); {
	case err == nil:
		got.Header, got.Body = http.Header{"Etag": {strconv.FormatUint(uint64(max(written.Revision, item.ModRevision)), 10)}}, item.Value
	case errors.Is(err, kv.ErrNotFound):
		got.Status = http.StatusNotFound
	case errors.Is(err, kv.ErrPreconditionFailed):
		got.Status = http.StatusPreconditionFailed
	case known && failure.Outcome == kv.OutcomeNotApplied:
		got = histories.Response{Status: http.StatusServiceUnavailable, Body: []byte(`{"outcome":"not-applied"}`)}
	default:
		// The client has said that the outcome is unknown. Its error may wrap the refused connection of a later attempt, which
		// the history would take as proof that nothing was sent.
		return histories.Response{}, errors.New(err.Error())
	}
	return got, nil
}

// countUp adds by to a counter of its own until ctx ends. It repeats each step under its idempotency key until it succeeds,
// and some steps after that too. Each must take effect exactly once.
func (w crowd) countUp(ctx context.Context, on histories.Cluster, by int64) {
	key := fmt.Sprintf("%scrowd/counter%d", w.prefix, by)
	for want := by; on.Next(ctx); {
		var got client.WriteResult
		err := w.call(ctx, clientIncrements, func(ctx context.Context) (err error) {
			ctx, cancel := context.WithTimeout(ctx, 1500*time.Millisecond)
			defer cancel()
			got, err = w.sett.Incr(ctx, key, by, client.WriteOptions{IdempotencyKey: fmt.Sprint(key, "=", want)})
			return err
		})
		switch {
		case err != nil:
		case got.Number != want:
			w.violate("an increment of %s through the Go client gave %d, want %d", key, got.Number, want)
			return
		case rand.IntN(4) > 0:
			want += by
		}
	}
}
