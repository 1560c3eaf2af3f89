package compat

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
)

// format1Dir unpacks a directory of 0.0.1 from node/testdata to dir, and returns its keys.
func (c *cluster) format1Dir(name, dir string) []item {
	c.t.Helper()
	must(c.t, os.Rename(unpackGolden(c.t, filepath.Join(root, "node", "testdata", name+".zip")), dir))
	path := filepath.Join(dir, "export.ndjson")
	export, err := os.ReadFile(path)
	must(c.t, err, os.Remove(path))
	return c.itemsOf(string(export))
}

// hasSettings checks the name and the settings of a node's cluster.
func (c *cluster) hasSettings(m *member, name, settings string) {
	c.t.Helper()
	if got, want := c.settings(m), fmt.Sprintf(`{"Name":%q,"Settings":%s}`, name, settings); got != want {
		c.t.Errorf("%s has the settings %s, want %s", m.ID, got, want)
	}
}

// refuses runs a command that must fail with a message, and must not change the node's data directory.
func (c *cluster) refuses(m *member, message, bin string, args ...string) {
	c.t.Helper()
	before := check.Files(c.t, m.Dir)
	if _, err := output(command(bin, args...)); err == nil || !strings.Contains(err.Error(), "exit status 1: ") || !strings.Contains(err.Error(), message) {
		c.t.Errorf("got %v, want exit status 1 and %q", err, message)
	}
	if !sameFiles(before, check.Files(c.t, m.Dir)) {
		c.t.Errorf("sett %v has changed the data directory", args)
	}
}

// A node of a cluster of three has a snapshot, compacted history and compressed tables. It becomes a cluster of one, and the
// others join it.
func TestUpgradeOfFormat1Cluster(t *testing.T) {
	needCompat(t)
	this := pathOf(t, thisVersion.binary)
	c := newCluster(t, this, 3)
	m := c.Nodes[1]
	items := c.format1Dir("format1-snapshot", m.Dir)
	var last uint64
	for _, it := range items {
		last = max(last, it.ModRevision)
	}

	c.refuses(m, "run sett node upgrade", this, m.Args("--cluster-name", "shop")...)
	out := c.sett("node", "upgrade", "--data-dir", m.Dir)
	if !strings.Contains(out, fmt.Sprintf("%d keys of revision %d", len(items), last)) {
		t.Errorf("the upgrade printed %q", out)
	}
	c.start(this, []*member{m}, "--cluster-name", "shop", "--bootstrap-expect", "3")
	others := []*member{c.Nodes[0], c.Nodes[2]}
	c.start(this, others, "--cluster-name", "shop")
	_, err := blackbox.AwaitEqual(c.ctx, c.URLs())
	must(t, err)
	for _, n := range c.Nodes {
		c.sameItems(n.ID, c.export(n), items)
		// The log has otherSettings, this change, and a retry of otherSettings, which changes nothing.
		c.hasSettings(n, "shop", strings.Replace(otherSettings, "5000000", "4000000", 1))
	}
	r := c.request(http.MethodGet, fmt.Sprintf("%s/v1/kv/data/first?revision=%d", m.URL, last-1), "")
	if r.Status != http.StatusGone {
		t.Errorf("a read of older history: %+v", r)
	}
	r = c.request(http.MethodPut, m.URL+"/v1/kv/next?timeout=60s", "v")
	if r.Header.Get("Sett-Revision") != fmt.Sprint(last+2) {
		t.Errorf("the first write after revision %d: %v, %v", last, r, r.Header)
	}
	// A watch that has seen everything continues. One that lacks the last change must read everything again.
	for from, want := range map[uint64]string{last + 1: `"key":"next"`, last: "compacted"} {
		if got := c.watchUntil(c.Nodes[0], from, want); !strings.Contains(got, want) {
			t.Errorf("a watch from revision %d got %q, want %q", from, got, want)
		}
	}
}

// A single node has no snapshot, so only its votes tell its format, and only its log has its settings. The log ends in
// requests that have changed no key, which must not count as writes that were not applied.
func TestUpgradeOfFormat1Node(t *testing.T) {
	needCompat(t)
	this := pathOf(t, thisVersion.binary)
	c := newCluster(t, this, 1)
	m := c.Nodes[0]
	items := c.format1Dir("format1-log", m.Dir)
	before := check.Files(t, m.Dir)
	c.refuses(m, "run sett node upgrade", this, m.Args()...)
	c.sett("node", "upgrade", "--data-dir", m.Dir)
	delete(before, "LOCK")
	if !sameFiles(before, check.Files(t, filepath.Join(m.Dir, "format-1"))) {
		t.Error("format-1 is not the old data directory")
	}
	c.start(this, c.Nodes)
	c.sameItems(m.ID, c.export(m), items)
	c.hasSettings(m, "sett", otherSettings)
}

// format1Mishaps has the directory of a node of 0.0.1 that was killed, and one on which 0.0.2 was started. That
// version does not check the format. It appends to the log and stops, and then neither version can start.
const format1Mishaps = "testdata/0.0.1.zip"

func TestUpgradeOfFormat1AfterAMishap(t *testing.T) {
	needCompat(t)
	this, dir := pathOf(t, thisVersion.binary), unpackGolden(t, format1Mishaps)
	c := newCluster(t, this, 1)
	m := c.Nodes[0]
	m.Dir = filepath.Join(dir, "killed")
	c.refuses(m, "run sett node upgrade", this, m.Args()...)
	c.refuses(m, "did not stop cleanly", this, "node", "upgrade", "--data-dir", m.Dir)

	m.Dir = filepath.Join(dir, "appended")
	if _, err := output(command(this, m.Args()...)); err == nil || !strings.Contains(err.Error(), "sett node upgrade") {
		t.Fatalf("a start before the upgrade: %v", err)
	}
	c.sett("node", "upgrade", "--data-dir", m.Dir)
	c.start(this, c.Nodes)
	c.sameItems(m.ID, c.export(m), readJSON[[]item](t, filepath.Join(dir, "content.json")))
}

func sameFiles(a, b map[string]check.File) bool {
	return maps.EqualFunc(a, b, func(a, b check.File) bool { return a.Content == b.Content })
}
