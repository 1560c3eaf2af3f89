package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/test/blackbox"
)

// The last release locks three nodes out in favour of copies of their disks, which have taken a write. The nodes stay
// out after their upgrade, although they are at their homes, until an operator chooses them.
func TestNodesThatTheLastReleaseKeepsOutStayOut(t *testing.T) {
	needCompat(t)
	old, this := pathOf(t, lastRelease.binary), pathOf(t, thisVersion.binary)
	c, copies := newCluster(t, this, 3), newCluster(t, old, 3)
	c.start(old, c.Nodes, "--bootstrap-expect", "3")
	c.sett("put", "k", "of the originals")
	c.stop(c.Nodes...)
	for i, m := range copies.Nodes {
		must(t, os.CopyFS(m.Dir, os.DirFS(c.Nodes[i].Dir)))
	}
	copies.start(old, copies.Nodes)
	copies.sett("put", "k", "of the copies")
	copies.awaitUptime(copies.Nodes[0], 12) // that release stores its verdict only if the other set has a clear lead
	for _, m := range c.Nodes {
		must(t, m.Start())
	}
	for _, m := range c.Nodes {
		must(t, blackbox.Await(c.ctx, "the mark of "+m.ID, func(context.Context) error {
			if marks, _ := filepath.Glob(filepath.Join(m.Dir, "copy-of-*")); len(marks) == 0 {
				return errors.New("it has none")
			}
			return nil
		}))
	}
	c.stop(c.Nodes...)
	copies.stop(copies.Nodes...)

	for _, m := range c.Nodes {
		m.Bin = this
		must(t, m.Start())
	}
	for _, m := range c.Nodes {
		must(t, blackbox.Await(c.ctx, m.ID+" to keep out", func(ctx context.Context) error {
			err := blackbox.Ready(ctx, m.URL)
			if err == nil {
				t.Fatalf("%s is ready", m.ID)
			}
			if strings.Contains(err.Error(), "another process has run as the same server") {
				return nil
			}
			return err
		}))
		if r := c.request(http.MethodPut, m.URL+"/v1/kv/k", "lost"); r.Status != http.StatusServiceUnavailable {
			t.Errorf("a write at %s: %+v", m.ID, r)
		}
	}
	for _, m := range c.Nodes {
		c.sett("node", "move", "--data-dir", m.Dir, "--yes")
	}
	c.awaitReady(c.Nodes)
	if got := c.sett("get", "k"); got != "of the originals" {
		t.Errorf("the key has %q", got)
	}
	c.stop(c.Nodes...)
	c.start(this, c.Nodes) // the marks are gone
}

// awaitUptime waits until a node has run for some seconds.
func (c *cluster) awaitUptime(m *member, seconds int) {
	c.t.Helper()
	must(c.t, blackbox.Await(c.ctx, "the uptime of "+m.ID, func(context.Context) error {
		var status struct {
			Uptime int `json:"uptime_s"`
		}
		err := json.Unmarshal(c.request(http.MethodGet, m.URL+"/v1/status", "").Body, &status)
		if err == nil && status.Uptime < seconds {
			err = fmt.Errorf("it is %d s", status.Uptime)
		}
		return err
	}))
}
