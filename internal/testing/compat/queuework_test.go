package compat

import (
	"context"
	"fmt"
	"net/http"
	"testing"

	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/procs"
)

// Without a delay, the failing job would stay at the head of the queue, and the worker would never get the second.
func TestQueueWorkBacksOffAtFeatureLevel4(t *testing.T) {
	needCompat(t)
	t.Parallel()
	c, m := startSingle(t, pathOf(t, release020.binary))
	c.client = pathOf(t, thisVersion.binary)
	c.mustPost(m, "/v1/queues/q/add", "bad")
	c.mustPost(m, "/v1/queues/q/add", "good")
	procs.Spawn(t, c.command("queue", "work", "q", "--attempts", "0", "--delay", "1h", "--", "grep", "good"))
	must(t, blackbox.Await(c.ctx, "the end of the good job", func(context.Context) error {
		if r := c.request(http.MethodGet, m.URL+"/v1/queues/q", ""); !r.Has(`"waiting":0,"taken":1,"dead":0`) {
			return fmt.Errorf("the status is %s", r)
		}
		return nil
	}))
	if r := c.request(http.MethodGet, m.URL+"/v1/queues/q", ""); !r.Has(`"attempt":1,`) {
		t.Errorf("the status is %s", r)
	}
}
