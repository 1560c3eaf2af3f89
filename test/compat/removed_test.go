package compat

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/settkv/sett/test/blackbox"
)

// A node of the last release is down at its removal, so nothing in its log shows that. It does not ask by itself.
// Without the notice, one that was only cut off would serve stale reads for ever.
func TestRemovedNodeOfTheLastReleaseIsTold(t *testing.T) {
	needCompat(t)
	old, this := pathOf(t, lastRelease.binary), pathOf(t, thisVersion.binary)
	c := newCluster(t, this, 3)
	rest, gone := c.Nodes[:2], c.Nodes[2]
	c.start(old, c.Nodes, "--bootstrap-expect", "3")
	c.stop(c.Nodes...)
	c.start(this, rest)
	must(t, blackbox.Await(c.ctx, "the removal", func(context.Context) error {
		// An attempt with an unknown outcome may have removed it.
		r := c.request(http.MethodDelete, rest[0].URL+"/v1/cluster/members/"+gone.ID, "")
		if !r.OK() && r.Status != http.StatusNotFound {
			return fmt.Errorf("%d %s", r.Status, r.Body)
		}
		return nil
	}))
	c.stop(rest...) // the leader would still try to send the entry of the removal
	c.start(this, rest)

	must(t, gone.Start())
	ctx, cancel := context.WithTimeout(c.ctx, patience)
	defer cancel()
	read := blackbox.Request{Method: http.MethodGet, Path: "/v1/kv/k?consistency=stale"}
	must(t, blackbox.Await(ctx, gone.ID+" to refuse stale reads", func(ctx context.Context) error {
		r, err := read.Send(ctx, oneUse, gone.URL)
		if err == nil && (r.Status != http.StatusServiceUnavailable || !strings.Contains(string(r.Body), "removed")) {
			err = fmt.Errorf("%d %s", r.Status, r.Body)
		}
		return err
	}))
}
