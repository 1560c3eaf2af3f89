package compat

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
)

// These archives hold the data directory of a cluster with tokens, its backup target, a backup, and a goldenContent.
// Every later version must open them, so they must never be written again.
const (
	release010Golden = "testdata/0.1.0.zip" // written by that release
	level4Golden     = "testdata/level4.zip"
	release020Golden = "testdata/0.2.0.zip" // written by that release
	level5Golden     = "testdata/level5.zip"
)

var (
	create010    = flag.Bool("create-0.1.0", false, "write "+release010Golden+" if it is missing")
	create020    = flag.Bool("create-0.2.0", false, "write "+release020Golden+" if it is missing")
	createLevel5 = flag.Bool("create-level5", false, "write "+level5Golden+" if it is missing")
)

// goldenContent describes the cluster of an archive.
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
	c.sett(append([]string{"restore"}, args...)...)
	return c.export(m)
}

// writeClusterGolden writes an archive with a binary of that feature level.
func writeClusterGolden(t *testing.T, path, bin string, level int) {
	t.Helper()
	dir := t.TempDir()
	target, file := filepath.Join(dir, "target"), filepath.Join(dir, "past.backup")
	must(t, os.Mkdir(target, 0o700))
	c := newCluster(t, bin, 1)
	m := c.Nodes[0]
	c.start(bin, c.Nodes, withEtcd(m, append(targetFlags(target), "--bootstrap-expect", "1"))...)
	c.awaitLevel(m, level)
	c.awaitSaved(m, target)
	c.token = c.sett("auth", "enable")
	c.changeSettings(otherSettings)
	c.sett("policy", "put", "shop", "--allow", "data/=read,write", "--allow", "data/size/=")
	want := goldenContent{AdminToken: c.token, ShopToken: c.sett("token", "create", "shop", "--policy", "shop")}
	c.putAccess(m, "policies/range", rangePolicy, "60s")
	c.putAccess(m, "tokens/ann", level3User, "60s")
	if level >= 5 {
		c.makeRole(m, bigGrants)
		want.BigRole = true
		c.sett("settings", "set", "preferred-leaders", m.ID)
		want.PreferredLeaders = m.ID
	}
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

	if level >= 5 {
		want.SwitchToken = c.restoreWithToken(m, file)
	} else {
		c.sett("restore", file)
	}
	if level >= 4 {
		c.sett("undo", fmt.Sprint(c.status(m).Revision), "--yes")
		want.Unfinished = &unfinished{Restore: c.replaceData()}
		c.sett("backup", "--now")
		c.switchAwayAndBack(bin)
		c.mustPost(m, "/v1/queues/golden/add", "taken")
		c.mustPost(m, "/v1/queues/golden/add", "free")
		c.takes(m, "golden", "taken")
	}
	if level >= 5 {
		c.awaitSaved(m, target) // so that the jobs are in a journal
		c.addFailingJobs(m)
		want.FailingJobs = true
	}
	c.awaitSaved(m, target)
	c.sett("del", "data/typed")
	c.sett("undo", fmt.Sprint(c.status(m).Revision), "--yes")
	c.sett("del", "data/again")
	c.awaitSaved(m, target)
	want.Settings = c.settings(m)
	if level >= 4 {
		c.killAtWork(dir, &want)
	} else {
		want.Items = c.export(m)
		c.stop(m)
	}
	if level >= 5 {
		want.Forced = writeForcedStandby(t, bin, dir)
	}
	text, err := json.Marshal(want)
	must(t, errors.Join(err, os.WriteFile(filepath.Join(dir, "content.json"), text, 0o600)))
	must(t, os.Rename(m.Dir, filepath.Join(dir, "data")))
	writeGolden(t, path, dir)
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
	var want goldenContent
	text, err := os.ReadFile(filepath.Join(dir, "content.json"))
	must(t, errors.Join(err, json.Unmarshal(text, &want)))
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
		c.awaitLevel(m, thisLevel)
		c.sameItems("the directory", c.export(m), want.Items)
		c.hasSetup(m, want)
		if got := c.sett("settings", "get", "preferred-leaders"); got != want.PreferredLeaders {
			t.Errorf("the preferred leaders are %q, want %q", got, want.PreferredLeaders)
		}
		if path != release010Golden {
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

func TestDataOfRelease010Opens(t *testing.T) {
	needCompat(t)
	t.Parallel()
	if *create010 {
		writeClusterGolden(t, release010Golden, pathOf(t, release010.binary), release010.level)
	}
	openClusterGolden(t, release010Golden)
}

func TestDataOfLevel4Opens(t *testing.T) {
	needCompat(t)
	t.Parallel()
	openClusterGolden(t, level4Golden)
}

func TestDataOfRelease020Opens(t *testing.T) {
	needCompat(t)
	t.Parallel()
	if *create020 {
		writeClusterGolden(t, release020Golden, pathOf(t, release020.binary), release020.level)
	}
	openClusterGolden(t, release020Golden)
}

func TestDataOfLevel5Opens(t *testing.T) {
	needCompat(t)
	t.Parallel()
	if *createLevel5 {
		writeClusterGolden(t, level5Golden, pathOf(t, thisVersion.binary), 5)
	}
	openClusterGolden(t, level5Golden)
}
