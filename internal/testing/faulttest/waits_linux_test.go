package faulttest

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/long"
)

func TestNodeOf256MiBRejectsWaitersAndServesOn(t *testing.T) {
	long.Test(t)
	cgroup, c := memoryCgroup(t, 256<<20), emptyCluster(t)
	n := c.add(mustBinary(t), "n1")
	n.Cgroup = cgroup
	c.start()
	kinds := []blackbox.Request{
		{Method: http.MethodPost, Path: "/v1/queues/mail/take?timeout=never"},
		{Method: http.MethodGet, Path: "/v1/watch?match=config/*&match=flags/*"},
		{Method: http.MethodGet, Path: "/v1/elections/boss/observe"},
	}
	ctx, cancel := context.WithCancel(c.context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	var rejected atomic.Bool
	for sent, via := 0, blackbox.NewClient(); !rejected.Load(); {
		for i := range 150 {
			sent++
			clients.Go(func() {
				if resp, err := kinds[i%len(kinds)].Open(ctx, via, n.URL); err == nil {
					defer resp.Body.Close()
					rejected.CompareAndSwap(false, resp.StatusCode == http.StatusTooManyRequests)
					<-ctx.Done()
				}
			})
		}
		c.await(time.Minute, "the requests wait or are rejected", func(ctx context.Context) error {
			c.mustRun()
			waiting, _, err := blackbox.Metric(ctx, n.URL, "sett_http_watches")
			if err == nil && int(waiting) < sent && !rejected.Load() {
				return errors.New("some have not arrived")
			}
			return err
		})
	}
	for path, method := range map[string]string{"/readyz": http.MethodGet, "/v1/kv/flags/a": http.MethodPut} {
		resp, err := blackbox.Request{Method: method, Path: path}.Open(ctx, blackbox.NewClient(), n.URL)
		c.must(err)
		c.must(resp.Body.Close())
		if resp.StatusCode/100 != 2 {
			t.Errorf("%s on a new connection: %s", path, resp.Status)
		}
	}
}
