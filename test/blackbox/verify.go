package blackbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/internal/wait"
)

// maxReported is the largest number of violations that Verify lists.
const maxReported = 20

// Verify reads every key of the ledger through one node, linearizably. It returns the violations: at
// most 20 lines, and then the number of further ones. It retries failed reads until ctx ends, and
// then returns an error. No load may run at the same time.
func Verify(ctx context.Context, endpoint string, l *Ledger) ([]string, error) {
	keys := l.Keys()
	rand.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	var mu sync.Mutex
	var bad []string
	err := share(ctx, 16, len(keys), func(ctx context.Context, c *http.Client, i int) error {
		seen, err := readDecided(ctx, c, endpoint, keys[i])
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		if line := l.Check(keys[i], seen); line != "" {
			bad = append(bad, endpoint+": "+line)
		}
		return nil
	})
	if n := len(bad); n > maxReported {
		bad = append(bad[:maxReported], fmt.Sprintf("%s: and %d more", endpoint, n-maxReported))
	}
	return bad, err
}

// Judge returns the violations of a load that has ended: those in the ledger, and those of Verify at each endpoint.
func Judge(ctx context.Context, endpoints []string, l *Ledger) error {
	bad := l.Violations()
	for _, e := range endpoints {
		lines, err := Verify(ctx, e, l)
		if err != nil {
			return err
		}
		bad = append(bad, lines...)
	}
	if len(bad) > 0 {
		return errors.New("guarantees were broken:\n  " + strings.Join(bad, "\n  "))
	}
	return nil
}

// share calls do for the numbers below n, in workers that each have a client of their own. It stops at the first error,
// or when ctx ends.
func share(ctx context.Context, workers, n int, do func(ctx context.Context, c *http.Client, i int) error) error {
	g, running := errgroup.WithContext(ctx)
	for first := range workers {
		g.Go(func() (err error) {
			c := NewClient()
			defer c.CloseIdleConnections()
			for i := first; i < n && err == nil && running.Err() == nil; i += workers {
				err = do(running, c, i)
			}
			return err
		})
	}
	return cmp.Or(g.Wait(), ctx.Err())
}

func readDecided(ctx context.Context, c *http.Client, endpoint, key string) (Seen, error) {
	for {
		a, err := send(ctx, c, request{method: http.MethodGet, base: endpoint, key: key, timeout: 5 * time.Second})
		if seen, ok := a.seen(); err == nil && ok {
			return seen, nil
		}
		if !wait.For(ctx, 100*time.Millisecond) {
			return Seen{}, fmt.Errorf("read %s through %s (last response %d %q, %w)", key, endpoint, a.Status, a.code, cmp.Or(err, ctx.Err()))
		}
	}
}

// Fill puts n keys with values of valueBytes under prefix, so that a cluster holds some data. It puts
// many keys concurrently and retries failed puts. The keys are in no ledger.
func Fill(ctx context.Context, endpoints []string, prefix string, n, valueBytes int) error {
	const workers = 64
	return share(ctx, workers, n, func(ctx context.Context, c *http.Client, i int) error {
		return fillOne(ctx, c, endpoints[i%workers%len(endpoints)], fmt.Sprintf("%s/%07d", prefix, i), valueBytes)
	})
}

func fillOne(ctx context.Context, c *http.Client, endpoint, key string, valueBytes int) error {
	r := request{method: http.MethodPut, base: endpoint, key: key, body: value(key, 0, valueBytes), timeout: 5 * time.Second}
	for {
		a, err := send(ctx, c, r)
		if err == nil && (a.Status == http.StatusCreated || a.Status == http.StatusNoContent) {
			return nil
		}
		if err == nil && a.Status >= 400 && a.Status < 500 && a.Status != http.StatusTooManyRequests {
			return fmt.Errorf("put %s through %s: %d %s", key, endpoint, a.Status, a.Body)
		}
		if !wait.For(ctx, 50*time.Millisecond) {
			return fmt.Errorf("put %s through %s (last response %d %q, %w)", key, endpoint, a.Status, a.code, cmp.Or(err, ctx.Err()))
		}
	}
}
