package compat

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/procs"
)

// patience bounds the start of a node.
const patience = time.Minute

// member is a node. It can be started many times, with any binary.
type member = procs.Node

// cluster is the nodes of a test, and their client.
type cluster struct {
	*procs.Cluster
	t      *testing.T
	ctx    context.Context // bounds all waits
	client string          // the binary for commands
	token  string
}

// newCluster returns a cluster of size stopped nodes that know each other's gossip addresses.
func newCluster(t *testing.T, client string, size int) *cluster {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*patience)
	t.Cleanup(cancel)
	c := &cluster{Cluster: procs.NewCluster(t, client, size), t: t, ctx: ctx, client: client}
	for _, m := range c.Nodes {
		m.AddFlags("--join", procs.Join(c.Nodes))
	}
	return c
}

// startSingle starts a new cluster of one node, with additional arguments. Its client is the same binary.
func startSingle(t *testing.T, bin string, args ...string) (*cluster, *member) {
	t.Helper()
	c := newCluster(t, bin, 1)
	c.start(bin, c.Nodes, append(args, "--bootstrap-expect", "1")...)
	return c, c.Nodes[0]
}

// start starts nodes with a binary and additional arguments, and waits until they are ready.
func (c *cluster) start(bin string, members []*member, args ...string) {
	c.t.Helper()
	for _, m := range members {
		m.Bin = bin
		must(c.t, m.Start(args...))
	}
	for _, m := range members {
		ctx, cancel := context.WithTimeout(c.t.Context(), patience)
		defer cancel()
		must(c.t, blackbox.Await(ctx, m.ID+" to be ready", func(ctx context.Context) error {
			if !m.Running() {
				c.t.Fatalf("%s ended by itself: %v", m.ID, m.Wait())
			}
			return blackbox.Ready(ctx, m.URL)
		}))
	}
}

// stop stops nodes cleanly, one after the other.
func (c *cluster) stop(members ...*member) {
	c.t.Helper()
	for _, m := range members {
		if err := m.Stop(); err != nil {
			c.t.Fatalf("stop %s: %v", m.ID, err)
		}
	}
}

// command returns a command of the client against the cluster.
func (c *cluster) command(args ...string) *exec.Cmd {
	cmd := c.Command(c.client, args...)
	if c.token != "" {
		cmd.Env = append(cmd.Env, "SETT_TOKEN="+c.token)
	}
	return cmd
}

// sett runs a command that must succeed, and returns its output.
func (c *cluster) sett(args ...string) string {
	c.t.Helper()
	out, err := output(c.command(args...))
	must(c.t, err)
	return strings.TrimSpace(out)
}

// oneUse keeps no connection, because an idle one would not survive the restart of its node.
var oneUse = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

// request sends a request with the cluster's token. headers has names and values in turn.
func (c *cluster) request(method, url, body string, headers ...string) blackbox.Response {
	c.t.Helper()
	if c.token != "" {
		headers = append([]string{"Authorization", "Bearer " + c.token}, headers...)
	}
	r, err := blackbox.Request{Method: method, Header: blackbox.Header(headers...), Body: body}.Send(c.ctx, oneUse, url)
	must(c.t, err)
	return r
}

// changeSettings changes cluster settings, which change gives as JSON.
func (c *cluster) changeSettings(change string, headers ...string) {
	c.t.Helper()
	if r := c.request(http.MethodPut, c.Nodes[0].URL+"/v1/cluster/settings", change, append(headers, "Content-Type", "application/json")...); r.Status != http.StatusOK {
		c.t.Fatalf("change the settings to %s: %+v", change, r)
	}
}

func (c *cluster) status(m *member) blackbox.Status {
	c.t.Helper()
	s, err := blackbox.FetchStatus(c.ctx, m.URL)
	must(c.t, err)
	return s
}

// awaitSnapshot waits until a node has a Raft snapshot that covers the entry index.
func (c *cluster) awaitSnapshot(m *member, index uint64) {
	c.t.Helper()
	must(c.t, blackbox.Await(c.ctx, "a snapshot of "+m.ID, func(context.Context) error {
		if at := c.status(m).SnapshotIndex; at < index {
			return fmt.Errorf("the newest one covers entry %d, not %d", at, index)
		}
		return nil
	}))
}
