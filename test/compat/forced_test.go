package compat

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/procs"
)

// forcedStandby describes a directory of a golden archive, whose cluster still watches its lost source.
type forcedStandby struct {
	Kept uint64 // the last revision of the copy that a later one has replaced
	// Sibling is the URL of another standby of the source.
	Sibling string
}

func writeForcedStandby(t *testing.T, bin, dir string) *forcedStandby {
	east, e := startSingle(t, bin)
	east.awaitLevel(e, feature.Level5)
	east.changeSettings(`{"undo_window":"800000h"}`)
	source := fmt.Sprint("127.0.0.4:", procs.Port(e.HTTPAddr)) // so that the member has another address to learn
	cut := east.serveAt(source)
	defer cut()
	north, n := east.startStandby(bin, "http://"+source)
	north.stop(n)
	west, w := east.startStandby(bin, "http://"+source)
	east.sett("put", "data/kept", "v")
	west.awaitKey("data/kept")
	east.sett("compact", "now")
	west.awaitText("/v1/status", `"erased_revision":`)
	west.awaitText("/v1/standby", `"members":`)
	o := &forcedStandby{Kept: west.status(w).Revision, Sibling: n.URL}
	east.causeNewCopy(west, source)
	east.stop(e)
	cut()
	west.sett("standby", "switch", "--force", "--yes")
	w.Kill()
	must(t, os.Rename(w.Dir, filepath.Join(dir, "forced")))
	return o
}

// open does not wait for a fence, because a watch ends 30 days after the archive was written.
func (o *forcedStandby) open(t *testing.T, bin, dir string) {
	c := newCluster(t, bin, 1)
	must(t, os.Rename(filepath.Join(dir, "forced"), c.Nodes[0].Dir))
	c.start(bin, c.Nodes)
	c.awaitText("/v1/standby", `"common_revision":`)
	c.awaitText("/v1/status", fmt.Sprint(`"erased_revision":`, o.Kept))
	file := filepath.Join(dir, "kept.backup")
	c.sett("backup", "--replaced", fmt.Sprint(o.Kept), file)
	if got := restoredFrom(t, bin, file); len(got) != 1 || got[0].Key != "data/kept" {
		t.Errorf("the kept copy has %+v", got)
	}
	c.sett("del", "data/copied")
	c.stop(c.Nodes...)
	const self = `(\{"id":"[^"]+","endpoints":\[[^\]]*\]\},)?` // its id may sort first
	sibling := regexp.MustCompile(`"siblings":\[` + self + `\{"id":"[^"]+","endpoints":\["` +
		regexp.QuoteMeta(o.Sibling) + `"\].*enrolled`)
	if out := c.sett("node", "inspect", "--data-dir", c.Nodes[0].Dir, "--keys"); !sibling.MatchString(out) {
		t.Errorf("the record lacks the sibling at %q:\n%s", o.Sibling, out)
	}
}

// causeNewCopy restores the cluster's own backup, and lets its standby copy the result from source.
func (c *cluster) causeNewCopy(standby *cluster, source string) {
	c.t.Helper()
	file := filepath.Join(c.t.TempDir(), "backup")
	c.sett("snapshot", "save", file)
	c.sett("restore", file)
	c.sett("put", "data/copied", "v")
	standby.awaitText("/v1/standby", "--discard")
	standby.sett("standby", "follow", "--discard", "--from", source)
	standby.awaitKey("data/copied")
}

func (c *cluster) awaitText(path, text string) {
	c.t.Helper()
	must(c.t, blackbox.Await(c.ctx, text+" in "+path, func(context.Context) error {
		if r := c.request(http.MethodGet, c.Nodes[0].URL+path, ""); !r.Has(text) {
			return fmt.Errorf("%v", r)
		}
		return nil
	}))
}

// A standby with a held level copies, switches and is forced to take over. Its source has the highest level.
func TestTrialOfAnUpgradeAtAStandby(t *testing.T) {
	needCompat(t)
	this := pathOf(t, thisVersion.binary)
	east, e := startSingle(t, this)
	west, _ := startSingle(t, this, holdFlags...)
	east.awaitLevel(e, feature.Highest)
	east.sett("settings", "set", "preferred-leaders", e.ID)
	source := fmt.Sprint("127.0.0.4:", procs.Port(e.HTTPAddr)) // so that the member has another address to learn
	cut := east.serveAt(source)
	defer cut()
	west.sett("standby", "follow", "--from", source)
	east.putKeys()
	east.causeNewCopy(west, source)
	east.mustPost(e, "/v1/leases", `{"id":"7","ttl":"1h"}`)
	east.mustPost(e, "/v1/txn", `{"then":[{"put":{"key":"data/leased","value":"v","lease":"7"}}]}`)
	west.awaitKey("data/leased")
	east.sett("compact", "now")
	west.putBack("following")

	west.sett("standby", "switch", "--yes")
	east.sett("standby", "switch", "--yes")
	west.putBack("following")

	east.sett("del", "data/leased")
	east.sett("put", "data/last", "v")
	west.awaitKey("data/last")
	e.Kill()
	cut()
	west.sett("standby", "switch", "--force", "--yes")
	west.sett("put", "data/forced", "v")
	west.putBack("")
}

// putBack kills the only node, and checks that the last release makes the same state of its log. It then starts this
// version again, with the level held.
func (c *cluster) putBack(phase string) {
	c.t.Helper()
	m := c.Nodes[0]
	items, revision := c.export(m, "--consistency", "stale"), c.status(m).Revision
	m.Kill()
	c.start(pathOf(c.t, lastRelease.binary), c.Nodes)
	c.sameItems("put back", c.export(m), items)
	if got := c.status(m).Revision; got != revision {
		c.t.Errorf("the release is at revision %d, want %d", got, revision)
	}
	if r := c.request(http.MethodGet, m.URL+"/v1/standby", ""); !r.OK() || r.Has(`"phase":"`+phase) != (phase != "") {
		c.t.Errorf("the release has the role %v, want the phase %q", r, phase)
	}
	c.stop(m)
	c.start(c.client, c.Nodes, holdFlags...)
}
