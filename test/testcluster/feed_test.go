package testcluster

import (
	"context"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/test/long"
)

const anOrder = `{"source":"a","step":"abort","fence":{"standby":"b","number":1}}`

// Its empty journals would keep the standby from asking a node that has the changes.
func TestCutOffNodeEndsTheStreamOfAStandby(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := Start(t, 3, seedOf(t))
	n := c.Leader()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	c.Await(time.Minute, "the feature level of a source", func() error {
		running := n.Running()
		feed, err := running.Standby().OpenFeed(ctx, running.Replica().Own(), role.Query{Part: role.PartHead}, &request.Trace{})
		if err == nil {
			feed.Close()
		}
		return err
	})
	req := Request{Method: http.MethodGet, Path: role.DataPath + "?part=changes&revision=1"}
	resp, err := req.Open(ctx, c.http, n.url())
	must(t, err)
	defer resp.Body.Close()
	c.Net.Isolate(n.ID, c.others(n.ID)...)
	defer c.Net.Heal()
	if read, err := io.Copy(io.Discard, resp.Body); read == 0 || err == nil || ctx.Err() != nil {
		t.Errorf("%s, %d bytes, %v", resp.Status, read, err)
	}
}
