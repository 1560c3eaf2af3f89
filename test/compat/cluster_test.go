package compat

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/procs"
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
	ctx, cancel := context.WithTimeout(t.Context(), 15*patience)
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
	c.awaitReady(members)
}

func (c *cluster) awaitReady(members []*member) {
	c.t.Helper()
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

// useToken makes all requests and commands carry a token.
func (c *cluster) useToken(token string) {
	c.token = token
	c.ctx = blackbox.WithToken(c.ctx, token)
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
	s, err := blackbox.FetchStatus(blackbox.WithToken(c.ctx, c.token), m.URL)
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

// putKeys writes keys of every shape under the prefix data/, with history.
func (c *cluster) putKeys() {
	c.t.Helper()
	write := func(method, key, query, body string, headers ...string) {
		c.t.Helper()
		if r := c.request(method, c.Nodes[0].URL+"/v1/kv/data/"+url.PathEscape(key)+"?timeout=60s"+query, body, headers...); !r.OK() {
			c.t.Fatalf("%s %q: %+v", method, key, r)
		}
	}
	write(http.MethodPut, "first", "", "1")
	write(http.MethodPut, "empty", "", "")
	write(http.MethodPut, "\x00\xff/binary", "", "\x00\xfe")
	write(http.MethodPut, "typed", "", "{}", "Content-Type", "application/json")
	write(http.MethodPut, "expires", "&ttl=800000h", "one day")
	// The sizes lie around those at which a format stores a value in pieces.
	for _, size := range []int{512, 513, 64 << 10, 64<<10 + 1, 1 << 20} {
		var value strings.Builder
		for i := 0; value.Len() < size; i++ {
			fmt.Fprintf(&value, "%1000d", i)
		}
		write(http.MethodPut, fmt.Sprint("size/", size), "", value.String()[:size])
	}
	write(http.MethodPost, "size/65536", "&op=append", "more")
	write(http.MethodPost, "size/65537", "&op=touch&ttl=800000h", "")
	write(http.MethodPut, "shrunk", "", strings.Repeat("long", 50_000))
	write(http.MethodPut, "shrunk", "", "short")
	for _, key := range []string{"deleted", "again"} {
		write(http.MethodPut, key, "", "old")
		write(http.MethodDelete, key, "", "")
	}
	write(http.MethodPut, "again", "", "new")
	for range 3 {
		write(http.MethodPost, "counter", "&op=incr", "")
	}
}

// item is a key with all its attributes, as sett export prints it.
type item struct {
	Key            string `json:"key"`
	KeyBase64      string `json:"key_base64"`
	Value          string `json:"value"`
	ValueBase64    string `json:"value_base64"`
	ContentType    string `json:"content_type"`
	ExpiresAt      string `json:"expires_at"`
	Lease          string `json:"lease"`
	CreateRevision uint64 `json:"create_revision"`
	ModRevision    uint64 `json:"mod_revision"`
	Version        uint64 `json:"version"`
}

// export returns the keys under data/ that one node has on its own disk. args are more flags of sett export.
func (c *cluster) export(m *member, args ...string) []item {
	c.t.Helper()
	return c.itemsOf(c.sett(append([]string{"export", "--prefix", "data/", "--endpoints", m.URL}, args...)...))
}

// itemsOf parses the output of sett export.
func (c *cluster) itemsOf(export string) (items []item) {
	c.t.Helper()
	lines := strings.Split(strings.TrimSpace(export), "\n")
	for _, line := range lines[1 : len(lines)-1] {
		var it item
		line = strings.Replace(line, `,"requires_tokens":true`, "", 1) // the last release's command passes it on
		d := json.NewDecoder(strings.NewReader(line))
		d.DisallowUnknownFields() // so that no attribute escapes the comparison
		must(c.t, d.Decode(&it))
		items = append(items, it)
	}
	if len(items) == 0 {
		c.t.Fatal("the export has no keys")
	}
	return items
}

func (c *cluster) sameItems(what string, got, want []item) {
	c.t.Helper()
	for _, it := range want {
		if !slices.Contains(got, it) {
			it.Value = it.Value[:min(len(it.Value), 50)]
			c.t.Errorf("%s: %+v is missing or has changed", what, it)
		}
	}
	if len(got) != len(want) {
		c.t.Errorf("%s: %d keys, want %d", what, len(got), len(want))
	}
}

// sameContent is sameItems without the revisions, because a restore gives all keys a new one.
func (c *cluster) sameContent(what string, got, want []item) {
	c.t.Helper()
	for i := range min(len(got), len(want)) {
		got[i].CreateRevision, got[i].ModRevision = want[i].CreateRevision, want[i].ModRevision
	}
	c.sameItems(what, got, want)
}

// settings returns the name and the settings of the cluster, as one node reports them.
func (c *cluster) settings(m *member) string {
	c.t.Helper()
	var info struct {
		Name     string
		Settings struct {
			HistoryRetention      json.RawMessage `json:"history_retention"`
			HistoryRetentionBytes uint64          `json:"history_retention_bytes"`
			MaxKeyBytes           uint64          `json:"max_key_bytes"`
			MaxValueBytes         uint64          `json:"max_value_bytes"`
			MaxRequestBytes       uint64          `json:"max_request_bytes"`
		}
	}
	r := c.request(http.MethodGet, m.URL+"/v1/cluster?timeout=60s", "")
	if err := json.Unmarshal(r.Body, &info); err != nil || info.Settings.MaxKeyBytes == 0 {
		c.t.Fatalf("%+v: %v", r, err)
	}
	text, err := json.Marshal(info)
	must(c.t, err)
	return string(text)
}

// watchUntil watches all keys from a revision on. It returns the response up to the first line with the text end, or up to the
// first event.
func (c *cluster) watchUntil(m *member, from uint64, end string) (text string) {
	c.t.Helper()
	watch := blackbox.Request{Method: http.MethodGet, Path: fmt.Sprint("/v1/watch?prefix=&from=", from)}
	resp, err := watch.Open(c.ctx, oneUse, m.URL)
	must(c.t, err)
	defer resp.Body.Close()
	for lines := bufio.NewScanner(resp.Body); !strings.Contains(text, end) && !strings.Contains(text, `"key"`) && lines.Scan(); {
		text += lines.Text()
	}
	return text
}

// otherSettings differ from all defaults.
const otherSettings = `{"history_retention":"7h","history_retention_bytes":900000000,"max_key_bytes":3000,"max_value_bytes":5000000,"max_request_bytes":20000000}`
