package compat

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/procs"
)

// patience bounds the start of a node.
const patience = time.Minute

// member is a node on loopback. It can be started many times, with any binary.
type member struct {
	id, url, gossip, dir, log string
	args                      []string
	cmd                       *exec.Cmd // nil while the node is stopped
	// running ends with the process. Its cause is the result of the process.
	running context.Context
}

// cluster is a set of nodes. They are killed when the test ends, and their logs are printed if it has failed.
type cluster struct {
	t       *testing.T
	ctx     context.Context // bounds all waits
	members []*member
	urls    []string
	client  string // the binary for commands
	token   string
}

// newCluster returns a cluster of size stopped nodes that know each other's gossip addresses.
func newCluster(t *testing.T, client string, size int) *cluster {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*patience)
	t.Cleanup(cancel)
	c, dir := &cluster{t: t, ctx: ctx, client: client}, t.TempDir()
	var join []string
	for i := range size {
		ports, err := procs.FreePorts(3)
		must(t, err)
		at := func(i int) string { return fmt.Sprintf("127.0.0.1:%d", ports[i]) }
		id := fmt.Sprintf("n%d", i+1)
		m := &member{id: id, url: "http://" + at(0), gossip: at(2), dir: filepath.Join(dir, id), log: filepath.Join(dir, id+".log")}
		m.args = []string{"serve", "--id", id, "--data-dir", m.dir, "--log-format", "text", "--http-addr", at(0), "--raft-addr", at(1), "--gossip-addr", at(2)}
		c.members, c.urls, join = append(c.members, m), append(c.urls, m.url), append(join, m.gossip)
	}
	for _, m := range c.members {
		m.args = append(m.args, "--join", strings.Join(join, ","))
	}
	t.Cleanup(c.end)
	return c
}

func (c *cluster) end() {
	for _, m := range c.members {
		if m.cmd != nil {
			m.signal(syscall.SIGKILL)
		}
		if log, err := os.ReadFile(m.log); err == nil && c.t.Failed() {
			c.t.Logf("the end of the log of %s:\n%s", m.id, log[max(0, len(log)-4000):])
		}
	}
}

// start starts nodes with a binary and additional arguments, and waits until they are ready.
func (c *cluster) start(bin string, members []*member, args ...string) {
	c.t.Helper()
	for _, m := range members {
		log, err := os.OpenFile(m.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		must(c.t, err)
		cmd := command(bin, append(m.args, args...)...)
		cmd.Stdout, cmd.Stderr = log, log
		must(c.t, cmd.Start())
		log.Close()
		running, end := context.WithCancelCause(context.Background())
		m.cmd, m.running = cmd, running
		go func() { end(cmd.Wait()) }()
	}
	for _, m := range members {
		ctx, cancel := context.WithTimeout(m.running, patience)
		defer cancel()
		must(c.t, blackbox.AwaitReady(ctx, m.url))
	}
}

// signal sends a signal and returns the result of the process.
func (m *member) signal(s syscall.Signal) error {
	m.cmd.Process.Signal(s) // it fails only if the process has ended
	m.cmd = nil
	<-m.running.Done()
	if err := context.Cause(m.running); err != context.Canceled {
		return err
	}
	return nil
}

// stop stops nodes cleanly, one after the other.
func (c *cluster) stop(members ...*member) {
	c.t.Helper()
	for _, m := range members {
		if err := m.signal(syscall.SIGTERM); err != nil {
			c.t.Fatalf("stop %s: %v", m.id, err)
		}
	}
}

// command returns a command of the client against the cluster.
func (c *cluster) command(args ...string) *exec.Cmd {
	cmd := command(c.client, args...)
	cmd.Env = append(cmd.Env, "SETT_ENDPOINTS="+strings.Join(c.urls, ","), "SETT_TIMEOUT=60s")
	if c.token != "" {
		cmd.Env = append(cmd.Env, "SETT_TOKEN="+c.token)
	}
	return cmd
}

// sett runs a command that must succeed, and returns its output.
func (c *cluster) sett(args ...string) string {
	c.t.Helper()
	return c.settWith("", args...)
}

func (c *cluster) settWith(input string, args ...string) string {
	c.t.Helper()
	cmd := c.command(args...)
	cmd.Stdin = strings.NewReader(input)
	out, err := output(cmd)
	must(c.t, err)
	return strings.TrimSpace(out)
}

// response is a whole HTTP response.
type response struct {
	status int
	header http.Header
	body   string
}

// request sends a request with the cluster's token. headers has names and values in turn.
func (c *cluster) request(method, url, body string, headers ...string) response {
	c.t.Helper()
	req, err := http.NewRequestWithContext(c.ctx, method, url, strings.NewReader(body))
	must(c.t, err)
	req.Close = true // an idle connection would not survive the restart of its node
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := http.DefaultClient.Do(req)
	must(c.t, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	must(c.t, err)
	return response{resp.StatusCode, resp.Header, string(b)}
}

// changeSettings changes cluster settings, which change gives as JSON.
func (c *cluster) changeSettings(change string, headers ...string) {
	c.t.Helper()
	if r := c.request(http.MethodPut, c.urls[0]+"/v1/cluster/settings", change, append(headers, "Content-Type", "application/json")...); r.status != http.StatusOK {
		c.t.Fatalf("change the settings to %s: %+v", change, r)
	}
}

func (c *cluster) status(m *member) blackbox.Status {
	c.t.Helper()
	s, err := blackbox.FetchStatus(c.ctx, m.url)
	must(c.t, err)
	return s
}

// awaitSnapshot waits until a node has a Raft snapshot that covers the entry index.
func (c *cluster) awaitSnapshot(m *member, index uint64) {
	c.t.Helper()
	must(c.t, blackbox.Await(c.ctx, "a snapshot of "+m.id, func(context.Context) error {
		if at := c.status(m).SnapshotIndex; at < index {
			return fmt.Errorf("the newest one covers entry %d, not %d", at, index)
		}
		return nil
	}))
}
