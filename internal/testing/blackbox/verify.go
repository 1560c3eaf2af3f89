package blackbox

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"github.com/settkv/sett/internal/base/sleep"
)

// maxReported is the largest number of violations that Verify lists.
const maxReported = 20

// Verify reads every key of the ledger through one node, linearizably. It returns the violations: at
// most 20 lines, and then the number of further ones. It retries failed reads until ctx ends, and
// then returns an error. No load may run at the same time.
func Verify(ctx context.Context, endpoint string, l *Ledger) ([]string, error) {
	keys := l.Keys()
	rand.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	work := make(chan string)
	var (
		mu  sync.Mutex
		bad []string
		err error
		wg  sync.WaitGroup
	)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for range 16 {
		wg.Add(1)
		go func() {
			defer wg.Done()
			c := NewClient()
			defer c.CloseIdleConnections()
			for key := range work {
				seen, rerr := readDecided(ctx, c, endpoint, key)
				mu.Lock()
				if rerr != nil {
					err = rerr
					cancel()
				} else if line := l.Check(key, seen); line != "" {
					bad = append(bad, endpoint+": "+line)
				}
				mu.Unlock()
			}
		}()
	}
	for _, key := range keys {
		select {
		case work <- key:
			continue
		case <-ctx.Done():
		}
		break
	}
	close(work)
	wg.Wait()
	if err == nil {
		err = ctx.Err()
	}
	if n := len(bad); n > maxReported {
		bad = append(bad[:maxReported], fmt.Sprintf("%s: and %d more", endpoint, n-maxReported))
	}
	return bad, err
}

func readDecided(ctx context.Context, c *http.Client, endpoint, key string) (Seen, error) {
	for {
		a, err := send(ctx, c, request{method: http.MethodGet, base: endpoint, key: key, timeout: 5 * time.Second})
		if seen, ok := a.seen(); err == nil && ok {
			return seen, nil
		}
		if !sleep.For(ctx, 100*time.Millisecond) {
			return Seen{}, fmt.Errorf("read %s through %s (last response %d %q, %w)", key, endpoint, a.status, a.code, cmp.Or(err, ctx.Err()))
		}
	}
}

// Fill puts n keys with values of valueBytes under prefix, so that a cluster holds some data. It puts
// many keys concurrently and retries failed puts. The keys are in no ledger.
func Fill(ctx context.Context, endpoints []string, prefix string, n, valueBytes int) error {
	numbers := make(chan int)
	errs := make(chan error, 1)
	var wg sync.WaitGroup
	for w := range 64 {
		wg.Add(1)
		go func() {
			defer wg.Done()
			c := NewClient()
			defer c.CloseIdleConnections()
			for i := range numbers {
				if err := fillOne(ctx, c, endpoints[w%len(endpoints)], fmt.Sprintf("%s/%07d", prefix, i), valueBytes); err != nil {
					select {
					case errs <- err:
					default:
					}
				}
			}
		}()
	}
	for i := range n {
		select {
		case numbers <- i:
			continue
		case <-ctx.Done():
		}
		break
	}
	close(numbers)
	wg.Wait()
	select {
	case err := <-errs:
		return err
	default:
		return ctx.Err()
	}
}

func fillOne(ctx context.Context, c *http.Client, endpoint, key string, valueBytes int) error {
	r := request{method: http.MethodPut, base: endpoint, key: key, body: value(key, 0, valueBytes), timeout: 5 * time.Second}
	for {
		a, err := send(ctx, c, r)
		if err == nil && (a.status == http.StatusCreated || a.status == http.StatusNoContent) {
			return nil
		}
		if err == nil && a.status >= 400 && a.status < 500 && a.status != http.StatusTooManyRequests {
			return fmt.Errorf("put %s through %s: %d %s", key, endpoint, a.status, a.body)
		}
		if !sleep.For(ctx, 50*time.Millisecond) {
			return fmt.Errorf("put %s through %s (last response %d %q, %w)", key, endpoint, a.status, a.code, cmp.Or(err, ctx.Err()))
		}
	}
}
