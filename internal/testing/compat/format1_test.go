package compat

import (
	"archive/zip"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/check"
)

var update = flag.Bool("update", false, "rewrite the data directories of format 1 in node/testdata")

// refuses runs a command that must fail with a message, and must not change the node's data directory.
func (c *cluster) refuses(m *member, message, bin string, args ...string) {
	c.t.Helper()
	before := check.Files(c.t, m.Dir)
	if _, err := output(command(bin, args...)); err == nil || !strings.Contains(err.Error(), "exit status 1: ") || !strings.Contains(err.Error(), message) {
		c.t.Errorf("got %v, want exit status 1 and %q", err, message)
	}
	if !maps.EqualFunc(before, check.Files(c.t, m.Dir), func(a, b check.File) bool { return a.Content == b.Content }) {
		c.t.Errorf("sett %v has changed the data directory", args)
	}
}

// saveFixture writes a data directory and its export into node/testdata, if the test runs with -update.
func saveFixture(t *testing.T, name, dir, export string) {
	t.Helper()
	if !*update {
		return
	}
	f, err := os.Create(filepath.Join(root, "node", "testdata", name+".zip"))
	must(t, err)
	w := zip.NewWriter(f)
	must(t, w.AddFS(os.DirFS(dir)))
	lines, err := w.Create("export.ndjson")
	must(t, err)
	_, err = fmt.Fprintln(lines, export)
	must(t, errors.Join(err, w.Close(), f.Close()))
}

// A node of a cluster of three has a snapshot, compacted history and compressed tables. It becomes a cluster of one, and the
// others join it.
func TestUpgradeOfFormat1Cluster(t *testing.T) {
	needCompat(t)
	t.Parallel()
	old, this := pathOf(t, format1Version.binary), pathOf(t, thisVersion.binary)
	c := newCluster(t, old, 3)
	m := c.Nodes[1]
	c.start(old, c.Nodes, "--bootstrap-expect", "3", "--cluster-name", "shop", "--snapshot-threshold", "16", "--snapshot-interval", "1s", "--trailing-logs", "2",
		"--badger-compression", "snappy", "--badger-block-cache-size", "32MiB")
	c.changeSettings(otherSettings, "Idempotency-Key", "settings")
	c.putKeys()
	c.sett("compact", "10")
	c.awaitSnapshot(m, 1)
	c.sett("put", "data/last", "after the snapshot")
	c.changeSettings(`{"max_value_bytes":4000000}`)
	c.changeSettings(otherSettings, "Idempotency-Key", "settings") // a retry, which changes nothing
	last, err := blackbox.AwaitEqual(c.ctx, c.URLs())
	must(t, err)
	items, settings, export := c.export(m), c.settings(m), c.sett("export")
	c.stop(m, c.Nodes[0], c.Nodes[2])
	saveFixture(t, "format1-snapshot", m.Dir, export)

	c.refuses(m, "run sett node upgrade", this, m.Args("--cluster-name", "shop")...)
	c.client = this
	if out := c.sett("node", "upgrade", "--data-dir", m.Dir); !strings.Contains(out, fmt.Sprintf("%d keys of revision %d", len(items), last.Revision)) {
		t.Errorf("the upgrade printed %q", out)
	}
	c.start(this, []*member{m}, "--cluster-name", "shop", "--bootstrap-expect", "3")
	others := []*member{c.Nodes[0], c.Nodes[2]}
	for _, other := range others {
		must(t, os.RemoveAll(other.Dir))
	}
	c.start(this, others, "--cluster-name", "shop")
	_, err = blackbox.AwaitEqual(c.ctx, c.URLs())
	must(t, err)
	for _, n := range c.Nodes {
		c.sameItems(n.ID, c.export(n), items)
		if got := c.settings(n); got != settings {
			t.Errorf("%s has the settings %s, want %s", n.ID, got, settings)
		}
	}
	if r := c.request(http.MethodGet, fmt.Sprintf("%s/v1/kv/data/first?revision=%d", m.URL, last.Revision-1), ""); r.Status != http.StatusGone {
		t.Errorf("a read of older history: %+v", r)
	}
	if r := c.request(http.MethodPut, m.URL+"/v1/kv/next?timeout=60s", "v"); r.Header.Get("Sett-Revision") != fmt.Sprint(last.Revision+2) {
		t.Errorf("the first write after revision %d: %v, %v", last.Revision, r, r.Header)
	}
	// A watch that has seen everything continues. One that lacks the last change must read everything again.
	for from, want := range map[uint64]string{last.Revision + 1: `"key":"next"`, last.Revision: "compacted"} {
		if got := c.watchUntil(c.Nodes[0], from, want); !strings.Contains(got, want) {
			t.Errorf("a watch from revision %d got %q, want %q", from, got, want)
		}
	}
}

// A single node has no snapshot, so only its votes tell its format, and only its log has its settings.
func TestUpgradeOfFormat1Node(t *testing.T) {
	needCompat(t)
	t.Parallel()
	old, this := pathOf(t, format1Version.binary), pathOf(t, thisVersion.binary)
	c, m := startSingle(t, old)
	upgrade := []string{"node", "upgrade", "--data-dir", m.Dir}
	c.putKeys()
	c.changeSettings(otherSettings)
	if _, err := output(command(this, upgrade...)); err == nil || !strings.Contains(err.Error(), "is in use") {
		t.Errorf("the upgrade of a running node: %v", err)
	}
	m.Kill()
	c.refuses(m, "run sett node upgrade", this, m.Args()...)
	c.refuses(m, "did not stop cleanly", this, upgrade...)
	c.start(old, c.Nodes)
	// These requests change no key, and must not count as writes that were not applied.
	c.request(http.MethodDelete, m.URL+"/v1/kv/data/deleted", "")
	c.request(http.MethodPut, m.URL+"/v1/kv/data/first", "2", "If-None-Match", "*")
	items, settings, export := c.export(m), c.settings(m), c.sett("export")
	c.stop(m)
	saveFixture(t, "format1-log", m.Dir, export)

	c.refuses(m, "run sett node upgrade", this, m.Args()...)
	c.client = this
	c.sett(upgrade...)
	if _, err := output(command(old, m.Args()...)); err == nil {
		t.Error("the old version has run with the new data")
	}
	for _, run := range [][]string{{this}, {old, "--data-dir", filepath.Join(m.Dir, "format-1")}} {
		c.client = run[0]
		c.start(run[0], c.Nodes, run[1:]...)
		c.sameItems(run[0], c.export(m), items)
		if got := c.settings(m); got != settings {
			t.Errorf("%s has the settings %s, want %s", run[0], got, settings)
		}
		c.stop(m)
	}
}

// The first release does not check the format. It appends to the log of format 1 and stops, and then neither version can start.
func TestUpgradeAfterBaselineRanOnFormat1(t *testing.T) {
	needCompat(t)
	t.Parallel()
	old, this := pathOf(t, format1Version.binary), pathOf(t, thisVersion.binary)
	c, m := startSingle(t, old)
	c.putKeys()
	items := c.export(m)
	c.stop(m)
	for _, run := range [][2]string{{pathOf(t, releases[0].binary), "newer version"}, {this, "run sett node upgrade"}} {
		if _, err := output(command(run[0], m.Args()...)); err == nil || !strings.Contains(err.Error(), run[1]) {
			t.Fatalf("got %v, want %q", err, run[1])
		}
	}
	c.client = this
	c.sett("node", "upgrade", "--data-dir", m.Dir)
	c.start(this, c.Nodes)
	c.sameItems(m.ID, c.export(m), items)
}
