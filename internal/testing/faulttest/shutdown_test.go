package faulttest

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
)

// serving returns the number of requests that n is serving, including the one for this number.
func (c *cluster) serving(n *node) float64 {
	c.t.Helper()
	count, _, err := blackbox.Metric(c.within(time.Minute), n.URL, "sett_http_requests_serving")
	c.must(err)
	return count
}

func (c *cluster) awaitServing(n *node, want float64) {
	c.t.Helper()
	c.await(time.Minute, "the requests in flight", func(context.Context) error {
		if got := c.serving(n); got != want {
			return fmt.Errorf("there are %v, want %v", got, want)
		}
		return nil
	})
}

// sendLater sends a request with the current token. The channel gets its status and body, or the error.
func (c *cluster) sendLater(method, url string) <-chan string {
	ctx, status := c.within(2*time.Minute), make(chan string, 1)
	go func() {
		a, err := blackbox.Send(ctx, method, url, "")
		if err != nil {
			status <- err.Error()
			return
		}
		status <- a.String()
	}()
	return status
}

// A read that waits for a future revision must not use up the time of a shutdown, and must get a response.
func TestShutdownEndsAWaitingRead(t *testing.T) {
	t.Parallel()
	c := emptyCluster(t)
	n := c.add(mustBinary(t), "n1")
	c.start()
	idle := c.serving(n)
	status := c.sendLater(http.MethodGet, n.URL+"/v1/kv/k?min_revision=1000&timeout=60s")
	c.awaitServing(n, idle+1)
	c.stop(n)
	if got := <-status; !strings.HasPrefix(got, "503") {
		t.Errorf("the read ended with %s, want 503", got)
	}
}
