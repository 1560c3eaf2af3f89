package compat

import (
	"archive/zip"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/settkv/sett/internal/testing/blackbox"
)

var update = flag.Bool("update", false, "rewrite the data directories of format 1 in node/testdata")

// hashes returns the hash of each file below dir, and the names of the directories.
func hashes(t *testing.T, dir string) map[string][sha256.Size]byte {
	t.Helper()
	files := map[string][sha256.Size]byte{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, e fs.DirEntry, err error) error {
		var b []byte
		if err == nil && !e.IsDir() {
			b, err = os.ReadFile(filepath.Join(dir, path))
		}
		files[path] = sha256.Sum256(b)
		return err
	}))
	return files
}

// refuses runs a command that must fail with a message, and must not change the node's data directory.
func (c *cluster) refuses(m *member, message, bin string, args ...string) {
	c.t.Helper()
	before := hashes(c.t, m.dir)
	if _, err := output(command(bin, args...)); err == nil || !strings.Contains(err.Error(), "exit status 1: ") || !strings.Contains(err.Error(), message) {
		c.t.Errorf("got %v, want exit status 1 and %q", err, message)
	}
	if !maps.Equal(before, hashes(c.t, m.dir)) {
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
	m := c.members[1]
	c.start(old, c.members, "--bootstrap-expect", "3", "--cluster-name", "shop", "--snapshot-threshold", "16", "--snapshot-interval", "1s", "--trailing-logs", "2",
		"--badger-compression", "snappy", "--badger-block-cache-size", "32MiB")
	c.changeSettings(otherSettings, "Idempotency-Key", "settings")
	c.putKeys()
	c.sett("compact", "10")
	c.awaitSnapshot(m, 1)
	c.sett("put", "data/last", "after the snapshot")
	c.changeSettings(`{"max_value_bytes":4000000}`)
	c.changeSettings(otherSettings, "Idempotency-Key", "settings") // a retry, which changes nothing
	last, err := blackbox.AwaitEqual(c.ctx, c.urls)
	must(t, err)
	items, settings, export := c.export(m), c.settings(m), c.sett("export")
	c.stop(m, c.members[0], c.members[2])
	saveFixture(t, "format1-snapshot", m.dir, export)

	c.refuses(m, "run sett node upgrade", this, append(m.args, "--cluster-name", "shop")...)
	c.client = this
	if out := c.sett("node", "upgrade", "--data-dir", m.dir); !strings.Contains(out, fmt.Sprintf("%d keys of revision %d", len(items), last.Revision)) {
		t.Errorf("the upgrade printed %q", out)
	}
	c.start(this, []*member{m}, "--cluster-name", "shop", "--bootstrap-expect", "3")
	others := []*member{c.members[0], c.members[2]}
	for _, other := range others {
		must(t, os.RemoveAll(other.dir))
	}
	c.start(this, others, "--cluster-name", "shop")
	_, err = blackbox.AwaitEqual(c.ctx, c.urls)
	must(t, err)
	for _, n := range c.members {
		c.sameItems(n.id, c.export(n), items)
		if got := c.settings(n); got != settings {
			t.Errorf("%s has the settings %s, want %s", n.id, got, settings)
		}
	}
	if r := c.request(http.MethodGet, fmt.Sprintf("%s/v1/kv/data/first?revision=%d", m.url, last.Revision-1), ""); r.status != http.StatusGone {
		t.Errorf("a read of older history: %+v", r)
	}
	if r := c.request(http.MethodPut, m.url+"/v1/kv/next?timeout=60s", "v"); r.header.Get("Sett-Revision") != fmt.Sprint(last.Revision+2) {
		t.Errorf("the first write after revision %d: %+v", last.Revision, r)
	}
	// A watch that has seen everything continues. One that lacks the last change must read everything again.
	for from, want := range map[uint64]string{last.Revision + 1: `"key":"next"`, last.Revision: "compacted"} {
		if got := c.watchUntil(c.members[0], from, want); !strings.Contains(got, want) {
			t.Errorf("a watch from revision %d got %q, want %q", from, got, want)
		}
	}
}

// A single node has no snapshot, so only its votes tell its format, and only its log has its settings.
func TestUpgradeOfFormat1Node(t *testing.T) {
	needCompat(t)
	t.Parallel()
	old, this := pathOf(t, format1Version.binary), pathOf(t, thisVersion.binary)
	c := newCluster(t, old, 1)
	m := c.members[0]
	upgrade := []string{"node", "upgrade", "--data-dir", m.dir}
	c.start(old, c.members, "--bootstrap-expect", "1")
	c.putKeys()
	c.changeSettings(otherSettings)
	if _, err := output(command(this, upgrade...)); err == nil || !strings.Contains(err.Error(), "is in use") {
		t.Errorf("the upgrade of a running node: %v", err)
	}
	m.signal(syscall.SIGKILL)
	c.refuses(m, "run sett node upgrade", this, m.args...)
	c.refuses(m, "did not stop cleanly", this, upgrade...)
	c.start(old, c.members)
	// These requests change no key, and must not count as writes that were not applied.
	c.request(http.MethodDelete, m.url+"/v1/kv/data/deleted", "")
	c.request(http.MethodPut, m.url+"/v1/kv/data/first", "2", "If-None-Match", "*")
	items, settings, export := c.export(m), c.settings(m), c.sett("export")
	c.stop(m)
	saveFixture(t, "format1-log", m.dir, export)

	c.refuses(m, "run sett node upgrade", this, m.args...)
	c.client = this
	c.sett(upgrade...)
	if _, err := output(command(old, m.args...)); err == nil {
		t.Error("the old version has run with the new data")
	}
	for _, run := range [][]string{{this}, {old, "--data-dir", filepath.Join(m.dir, "format-1")}} {
		c.client = run[0]
		c.start(run[0], c.members, run[1:]...)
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
	c := newCluster(t, old, 1)
	m := c.members[0]
	c.start(old, c.members, "--bootstrap-expect", "1")
	c.putKeys()
	items := c.export(m)
	c.stop(m)
	for _, run := range [][2]string{{pathOf(t, releases[0].binary), "newer version"}, {this, "run sett node upgrade"}} {
		if _, err := output(command(run[0], m.args...)); err == nil || !strings.Contains(err.Error(), run[1]) {
			t.Fatalf("got %v, want %q", err, run[1])
		}
	}
	c.client = this
	c.sett("node", "upgrade", "--data-dir", m.dir)
	c.start(this, c.members)
	c.sameItems(m.id, c.export(m), items)
}
