package compat

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/procs"
)

// unfinished describes the work that the cluster of a golden archive had when it was killed.
type unfinished struct {
	Restore     uint64 // the revision of a restore whose replaced data set is still on disk
	Taken, Dead job    // of the queue jobs, which also has a waiting one
	Source      string // the address that the standby follows
}

type job struct {
	ID    string
	Fence uint64
}

// replaceData loses the key replaced by a restore, and keeps the replaced data set for decades.
func (c *cluster) replaceData() (revision uint64) {
	c.t.Helper()
	file := filepath.Join(c.t.TempDir(), "backup")
	c.changeSettings(`{"undo_window":"800000h"}`)
	c.sett("snapshot", "save", file)
	c.sett("put", "replaced", "by a restore")
	c.sett("restore", file)
	return c.status(c.Nodes[0]).Revision
}

// killAtWork gives a cluster of one node jobs, a standby in dir, and writes that are only in the logs. It kills both.
func (c *cluster) killAtWork(dir string, want *goldenContent) {
	c.t.Helper()
	m, work := c.Nodes[0], want.Unfinished
	take := func() (j job) {
		must(c.t, json.Unmarshal(c.post(m, "/v1/queues/jobs/take?ttl=800000h&attempts=1", "").Body, &j))
		return j
	}
	for _, value := range []string{"dead", "taken", "waiting"} {
		c.mustPost(m, "/v1/queues/jobs/add", value)
	}
	work.Dead = take()
	c.sett("queue", "release", "jobs", work.Dead.ID, fmt.Sprint(work.Dead.Fence))
	work.Taken = take()
	c.hasJobs(m, `"waiting":1,"taken":1,"dead":1`)

	work.Source = fmt.Sprint("127.0.0.3:", procs.Port(m.HTTPAddr)) // no node of a later test has this host
	defer c.serveAt(work.Source)()
	standby, copied := c.startStandby(c.client, "http://"+work.Source)
	c.mustPost(m, "/v1/snapshot", "") // this flushes the data
	standby.mustPost(copied, "/v1/snapshot", "")

	c.sett("del", "data/shrunk")
	c.sett("incr", "data/counter")
	c.sett("put", "data/logged", logged)
	standby.awaitKey("data/logged")
	c.awaitSaved(m, filepath.Join(dir, "target"))
	want.Items = c.export(m)
	for _, n := range []*member{copied, m} {
		n.Kill()
		if !c.filesHave(n.Dir+"/raft/log/*", logged) || c.filesHave(n.Dir+"/state/*/db/*", logged) {
			c.t.Fatalf("%s has flushed its last write before the kill; try again", n.Dir)
		}
	}
	must(c.t, os.Rename(copied.Dir, filepath.Join(dir, "standby")))
}

// continueWork checks that this version continues the work of killAtWork.
func (c *cluster) continueWork(dir string, want goldenContent) {
	c.t.Helper()
	m, work := c.Nodes[0], want.Unfinished
	defer c.serveAt(work.Source)()
	standby := newCluster(c.t, c.client, 1)
	standby.token = c.token
	copied := standby.Nodes[0]
	must(c.t, os.Rename(filepath.Join(dir, "standby"), copied.Dir))
	standby.start(c.client, standby.Nodes)
	defer standby.stop(copied)
	if r := standby.post(copied, "/v1/kv/k?op=incr&timeout=60s", ""); !r.Has(`"code":"standby"`) {
		c.t.Errorf("a write to the standby: %v", r)
	}

	c.hasJobs(m, `"waiting":1,"taken":1,"dead":1`)
	c.sett("queue", "finish", "jobs", work.Taken.ID, fmt.Sprint(work.Taken.Fence))
	c.takes(m, "jobs", "waiting")
	c.sett("queue", "retry", "jobs", work.Dead.ID)
	c.takes(m, "jobs", "dead")
	c.sett("undo", fmt.Sprint(work.Restore), "--yes")
	if got := c.sett("get", "replaced"); got != "by a restore" {
		c.t.Errorf("the key of the replaced data set has the value %q", got)
	}

	standby.awaitKey("replaced")
	must(c.t, blackbox.Await(c.ctx, "the standby to be current", func(context.Context) error {
		_, err := output(standby.command("standby", "status"))
		return err
	}))
	c.sameItems("the standby", standby.export(copied, "--consistency", "stale"), want.Items)
}

// serveAt forwards the requests for addr to the first node.
func (c *cluster) serveAt(addr string) (stop func()) {
	c.t.Helper()
	l := c.listen(addr)
	node := &url.URL{Scheme: "http", Host: c.Nodes[0].HTTPAddr}
	server := http.Server{Handler: httputil.NewSingleHostReverseProxy(node)}
	go server.Serve(l)
	return func() { server.Close() }
}

func (c *cluster) hasJobs(m *member, counts string) {
	c.t.Helper()
	if r := c.request(http.MethodGet, m.URL+"/v1/queues/jobs?timeout=60s", ""); !r.Has(counts) {
		c.t.Errorf("the queue is %v, want %s", r, counts)
	}
}

func (c *cluster) awaitKey(key string) {
	c.t.Helper()
	must(c.t, blackbox.Await(c.ctx, "the key "+key, func(context.Context) error {
		if r := c.request(http.MethodGet, c.Nodes[0].URL+"/v1/kv/"+key+"?consistency=stale", ""); !r.OK() {
			return errors.New(r.String())
		}
		return nil
	}))
}

// filesHave reports whether a file that matches pattern contains text.
func (c *cluster) filesHave(pattern, text string) bool {
	c.t.Helper()
	paths, err := filepath.Glob(pattern)
	must(c.t, err)
	for _, path := range paths {
		content, err := os.ReadFile(path)
		must(c.t, err)
		if bytes.Contains(content, []byte(text)) {
			return true
		}
	}
	return false
}
