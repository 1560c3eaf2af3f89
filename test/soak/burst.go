//go:build linux

package soak

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/blackbox"
)

// errNoLeader marks the failures that a call of a burst may retry: a burst can take the CPU time that a leader needs.
var errNoLeader = errors.New("the cluster is unavailable")

// burstKey is the key that a burst reads.
const burstKey = loosePrefix + "burst"

// burstValue is so big that the responses to a burst depend on the client's flow control.
var burstValue = strings.Repeat("burst", 200)

// burstCall puts a key, or gets it if value is "". It returns the value of the key.
type burstCall func(ctx context.Context, key, value string) (string, error)

// burst makes thousands of calls at once on one connection to a node, through gRPC or HTTP/2. All must succeed.
func (r *run) burst(ctx context.Context, t target) (ending, error) {
	ctx, cancel := r.clock.within(ctx, patience)
	defer cancel()
	calls, protocol, connect := oneOf(t.rng, 3000, 6000, 12000), "gRPC", r.burstByGRPC
	if t.rng.IntN(2) == 0 || r.keysOnly {
		protocol, connect = "HTTP/2", r.burstByHTTP
	}
	if _, err := r.insist(ctx, http.MethodPut, "/v1/kv/"+burstKey, []byte(burstValue)); err != nil {
		return nil, err
	}
	do, err := connect(ctx, t.nodes[0])
	if err != nil {
		return nil, err
	}
	var wg sync.WaitGroup
	var retries, failures atomic.Int64
	errs := make([]error, calls)
	for i := range calls {
		wg.Go(func() {
			for errs[i] = do.check(ctx, i); errors.Is(errs[i], errNoLeader) && wait.For(ctx, time.Second); {
				retries.Add(1)
				errs[i] = do.check(ctx, i)
			}
			if errs[i] != nil {
				failures.Add(1)
			}
		})
	}
	wg.Wait()
	if err := cmp.Or(errs...); err != nil {
		return nil, fmt.Errorf("%d of %d calls through %s failed: %w", failures.Load(), calls, protocol, err)
	}
	return func(context.Context) (string, error) {
		return fmt.Sprintf("%d calls through %s succeeded, with %d retries", calls, protocol, retries.Load()), nil
	}, nil
}

// check makes call number i of a burst. Every tenth call is a write.
func (do burstCall) check(ctx context.Context, i int) error {
	if i%10 == 0 {
		_, err := do(ctx, fmt.Sprint(burstKey, "/", i), "x")
		return err
	}
	got, err := do(ctx, burstKey, "")
	if err == nil && got != burstValue {
		err = fmt.Errorf("%s has the wrong value %.40q", burstKey, got)
	}
	return err
}

// burstByGRPC returns a call without the retries of etcd's client. Its connection ends with ctx.
func (r *run) burstByGRPC(ctx context.Context, n *node) (burstCall, error) {
	c, err := r.etcdClient(ctx, n.EtcdAddr)
	if err != nil {
		return nil, err
	}
	store, wait := etcdserverpb.NewKVClient(c.ActiveConnection()), grpc.WaitForReady(true)
	return func(ctx context.Context, key, value string) (_ string, err error) {
		var got *etcdserverpb.RangeResponse
		if value == "" {
			got, err = store.Range(ctx, &etcdserverpb.RangeRequest{Key: []byte(key)}, wait)
		} else {
			_, err = store.Put(ctx, &etcdserverpb.PutRequest{Key: []byte(key), Value: []byte(value)}, wait)
		}
		if status.Code(err) == codes.Unavailable {
			return "", fmt.Errorf("%w: %w", errNoLeader, err)
		}
		for _, item := range got.GetKvs() {
			value = string(item.Value)
		}
		return value, err
	}, nil
}

// burstByHTTP is burstByGRPC for the HTTP API.
func (r *run) burstByHTTP(ctx context.Context, n *node) (burstCall, error) {
	transport := &http.Transport{TLSClientConfig: r.trust.Clone(), Protocols: &http.Protocols{}, MaxConnsPerHost: 1}
	transport.Protocols.SetHTTP2(true)
	transport.Protocols.SetUnencryptedHTTP2(true)
	context.AfterFunc(ctx, transport.CloseIdleConnections)
	client := &http.Client{Transport: transport}
	// A connection has 250 streams. Further calls wait here, because Go's StrictMaxConcurrentRequests deadlocks.
	streams := make(chan struct{}, 240)
	var do burstCall = func(ctx context.Context, key, value string) (string, error) {
		streams <- struct{}{}
		defer func() { <-streams }()
		method := http.MethodPut
		if value == "" {
			method = http.MethodGet
		}
		a, err := blackbox.Request{Method: method, Path: "/v1/kv/" + key, Body: value}.Send(ctx, client, n.URL)
		switch {
		case a.Unavailable():
			return "", fmt.Errorf("%w: %v", errNoLeader, a)
		case err == nil && !a.OK():
			return "", errors.New(a.String())
		}
		return string(a.Body), err
	}
	// The first call opens the connection, and learns its limit.
	return do, retry(ctx, "a connection", func(ctx context.Context) error { return do.check(ctx, 1) })
}
