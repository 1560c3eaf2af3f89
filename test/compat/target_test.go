package compat

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/test/blackbox"
)

// goldenContent describes an archive with the data directory of a node that has used all features, its backup target,
// and a backup. From level 4 on, the node was killed, and the archive has its standby too.
type goldenContent struct {
	Items, Past           []item
	PastTime              string // the moment of Past, in the middle of the target's changes
	Settings              string
	AdminToken, ShopToken string
	Unfinished            *unfinished // nil before version 0.2.0
	BigRole, FailingJobs  bool
	PreferredLeaders      string         // only in the directory
	SwitchToken           string         // came with the switch of a restore
	Forced                *forcedStandby // nil below level 5
}

func targetFlags(dir string) []string {
	return []string{"--backup-target", dir, "--backup-changes-interval", "200ms"}
}

// awaitSaved waits until the client finds a node's revision at a target. target has its path and the flags to read it.
func (c *cluster) awaitSaved(m *member, target ...string) {
	c.t.Helper()
	want := c.status(m).Revision
	must(c.t, blackbox.Await(c.ctx, fmt.Sprint("revision ", want, " at the target"), func(context.Context) error {
		out, err := command(c.client, append([]string{"snapshot", "verify"}, target...)...).CombinedOutput()
		var got uint64
		_, rest, _ := strings.Cut(string(out), " is revision ")
		fmt.Sscanf(rest, "%d", &got)
		if err != nil || got < want {
			return fmt.Errorf("%v: %s", err, out)
		}
		return nil
	}))
}

// restoredFrom returns the keys of a new cluster after sett restore with these arguments.
func restoredFrom(t *testing.T, bin string, args ...string) []item {
	t.Helper()
	c, m := startSingle(t, bin)
	defer c.stop(m)
	c.sett(append([]string{"restore", "--keys-only"}, args...)...)
	return c.export(m)
}

// writeClusterGolden writes an archive with the last release.
func writeClusterGolden(t *testing.T, path string) {
	t.Helper()
	bin := pathOf(t, lastRelease.binary)
	dir := t.TempDir()
	target, file := filepath.Join(dir, "target"), filepath.Join(dir, "past.backup")
	must(t, os.Mkdir(target, 0o700))
	c := newCluster(t, bin, 1)
	m := c.Nodes[0]
	c.start(bin, c.Nodes, withEtcd(m, append(targetFlags(target), "--bootstrap-expect", "1"))...)
	c.awaitLevel(m, lastRelease.level)
	c.awaitSaved(m, target)
	c.token = c.sett("auth", "enable")
	c.changeSettings(otherSettings)
	c.sett("policy", "put", "shop", "--allow", "data/=read,write", "--allow", "data/size/=")
	want := goldenContent{AdminToken: c.token, ShopToken: c.sett("token", "create", "shop", "--policy", "shop")}
	c.putAccess(m, "policies/range", rangePolicy, "60s")
	c.putAccess(m, "tokens/ann", level3User, "60s")
	c.makeRole(m, bigGrants)
	want.BigRole = true
	c.sett("settings", "set", "preferred-leaders", m.ID)
	want.PreferredLeaders = m.ID
	c.sett("put", "full/1", "v")
	c.sett("quota", "set", "full/", "--keys", "1")
	c.putKeys()
	c.awaitSaved(m, target)
	want.PastTime = time.Now().UTC().Format(time.RFC3339Nano)
	want.Past = c.export(m)
	c.sett("snapshot", "save", file)
	c.sett("del", "data/empty")
	c.sett("put", "data/later", "v")
	c.awaitSaved(m, target)

	want.SwitchToken = c.restoreWithToken(m, file)
	c.sett("undo", fmt.Sprint(c.status(m).Revision), "--yes")
	want.Unfinished = &unfinished{Restore: c.replaceData()}
	c.sett("backup", "--now")
	c.switchAwayAndBack(bin)
	c.mustPost(m, "/v1/queues/golden/add", "taken")
	c.mustPost(m, "/v1/queues/golden/add", "free")
	c.takes(m, "golden", "taken")
	c.awaitSaved(m, target) // so that the jobs are in a journal
	c.addFailingJobs(m)
	want.FailingJobs = true
	c.awaitSaved(m, target)
	c.sett("del", "data/typed")
	c.sett("undo", fmt.Sprint(c.status(m).Revision), "--yes")
	c.sett("del", "data/again")
	c.awaitSaved(m, target)
	want.Settings = c.settings(m)
	c.killAtWork(dir, &want)
	want.Forced = writeForcedStandby(t, bin, dir)
	must(t, os.Rename(m.Dir, filepath.Join(dir, "data")))
	writeGolden(t, path, dir, want)
}

// hasSetup checks the settings, tokens, users, policies and quotas of writeClusterGolden.
func (c *cluster) hasSetup(m *member, want goldenContent) {
	c.t.Helper()
	if got := c.settings(m); got != want.Settings {
		c.t.Errorf("the settings are %s, want %s", got, want.Settings)
	}
	for _, r := range []struct {
		key, token string
		status     int
	}{
		{"data/first", "unknown", http.StatusUnauthorized},
		{"data/size/512", want.ShopToken, http.StatusForbidden},
		{"full/2", want.AdminToken, http.StatusInsufficientStorage},
	} {
		got := c.request(http.MethodPut, m.URL+"/v1/kv/"+r.key+"?timeout=60s", "", "Authorization", "Bearer "+r.token)
		if got.Status != r.status {
			c.t.Errorf("PUT %s: %+v, want %d", r.key, got, r.status)
		}
	}
	if want.SwitchToken != "" {
		c.hasToken(m, want.SwitchToken)
	}
	if want.BigRole {
		c.hasBigRole(m)
	}
	if want.FailingJobs {
		c.hasFailingJobs(m)
	}
	if r := c.callEtcd(m, "auth/authenticate", `{"name":"ann","password":"secret"}`, "60S"); !r.OK() {
		c.t.Errorf("log in: %+v", r)
	}
}

// openClusterGolden checks that this version reads every part of an archive, and continues its target.
func openClusterGolden(t *testing.T, path string) {
	this, dir := pathOf(t, thisVersion.binary), unpackGolden(t, path)
	target := filepath.Join(dir, "target")
	want := readJSON[goldenContent](t, filepath.Join(dir, "content.json"))
	stopped := func(t *testing.T) (*cluster, *member) {
		c := newCluster(t, this, 1)
		c.token = want.AdminToken
		return c, c.Nodes[0]
	}
	t.Run("backups", func(t *testing.T) {
		c, m := stopped(t)
		c.sameContent("the file", restoredFrom(t, this, filepath.Join(dir, "past.backup")), want.Past)
		c.sameContent("a moment", restoredFrom(t, this, target, "--at", want.PastTime), want.Past)
		_, err := output(command(this, "node", "restore", "--data-dir", m.Dir, "--id", m.ID, target))
		must(t, err)
		c.start(this, c.Nodes, withEtcd(m, nil)...)
		c.sameContent("the target", c.export(m), want.Items)
		c.hasSetup(m, want)
		if want.Unfinished != nil {
			c.hasJobs(m, `"waiting":2,"taken":0,"dead":1`) // a restore ends the claims
		}
	})
	if want.Forced != nil {
		t.Run("forced standby", func(t *testing.T) { want.Forced.open(t, this, dir) })
	}
	t.Run("directory", func(t *testing.T) {
		c, m := stopped(t)
		must(t, os.Rename(filepath.Join(dir, "data"), m.Dir))
		c.start(this, c.Nodes, withEtcd(m, targetFlags(target))...)
		c.awaitLevel(m, feature.Highest)
		c.sameItems("the directory", c.export(m), want.Items)
		c.hasSetup(m, want)
		if got := c.sett("settings", "get", "preferred-leaders"); got != want.PreferredLeaders {
			t.Errorf("the preferred leaders are %q, want %q", got, want.PreferredLeaders)
		}
		if path != "testdata/0.1.0.zip" {
			c.wasStandby(m)
			c.takes(m, "golden", "free")
		}
		if want.Unfinished != nil {
			c.continueWork(dir, want)
		}
		c.sett("put", "data/upgraded", "v")
		c.awaitSaved(m, target)
		c.sameContent("the continued target", restoredFrom(t, this, target), c.export(m))
	})
}

// A release has written the archives with its name. Commits between two releases have written the others.
func TestDataWithAllFeaturesOpens(t *testing.T) {
	needCompat(t)
	for _, name := range []string{"0.1.0", "level4", "0.2.0", "level5", "0.3.0"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := "testdata/" + name + ".zip"
			if *writeGoldens && name == lastRelease.name {
				writeClusterGolden(t, path)
			}
			openClusterGolden(t, path)
		})
	}
}
