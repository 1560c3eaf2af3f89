package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/kv"
)

const (
	// setupClients is the number of requests in flight outside a measurement.
	setupClients = 16
	// fillKeys and fillBytes bound a transaction of Fill. etcd keeps thousands of log entries in memory, whatever their size.
	fillKeys, fillBytes = 25, 256 << 10
	// cleanKeys is the number of keys of one delete. A bigger one would hold up the writes of other clients.
	cleanKeys = 5000
)

// Check reads a key of l, and returns an error if that fails. It writes nothing.
func Check(ctx context.Context, t Target, l Load) error {
	s, err := t.openStore()
	if err == nil {
		defer s.close()
		ctx, cancel := context.WithTimeout(ctx, t.timeout())
		defer cancel()
		if err = s.get(ctx, l.Key(0), kv.Linearizable); errors.Is(err, kv.ErrNotFound) {
			return nil
		}
	}
	if !t.API.IsEtcd() {
		return err
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = &kv.Error{Code: kv.CodeTimeout, Err: err, Msg: fmt.Sprintf("no response within %v; check the port and the certificates", t.timeout())}
	}
	return fmt.Errorf("read through etcd's API at %s: %w", strings.Join(t.Endpoints, ","), err)
}

// Fill puts all keys of l in order, and returns how many it has sent, also after an error. If ctx ends, it waits for the
// requests in flight.
func Fill(ctx context.Context, t Target, l Load) (sent int, err error) {
	s, err := t.openStore()
	if err != nil {
		return 0, err
	}
	defer s.close()
	g, running := errgroup.WithContext(ctx)
	g.SetLimit(setupClients)
	step := max(1, min(fillKeys, fillBytes/max(1, l.ValueBytes)))
	for sent < l.Keys && running.Err() == nil {
		first, n := sent, min(step, l.Keys-sent)
		sent += n
		g.Go(func() error {
			rng, items := newRand(), make([]kv.Item, n)
			for i := range items {
				items[i] = kv.Item{Key: l.Key(first + i), Value: Letters(rng, l.ValueBytes)}
			}
			dog := watchdog{timeout: t.timeout()}
			return dog.do(func(ctx context.Context) error { return s.putAll(ctx, items) })
		})
	}
	return sent, cmp.Or(g.Wait(), ctx.Err())
}

// Clean deletes the first n keys of l.
func Clean(ctx context.Context, t Target, l Load, n int) error {
	s, err := t.openStore()
	if err != nil {
		return err
	}
	defer s.close()
	dog := watchdog{timeout: t.timeout()}
	for first := 0; first < n; first += cleanKeys {
		r := kv.Range{Start: l.Key(first), End: l.Key(min(first+cleanKeys, n)-1) + "\x00"}
		if err := errors.Join(ctx.Err(), dog.do(func(ctx context.Context) error { return s.deleteRange(ctx, r) })); err != nil {
			return err
		}
	}
	return nil
}
