package compat

import (
	"archive/zip"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/testing/blackbox"
)

// level2Golden holds a data directory of feature level 2, a chain of backups with the same keys, and an export of these. Every
// later version must open it, so it must never be written again.
const level2Golden = "testdata/level2.zip"

var createLevel2 = flag.Bool("create-level2", false, "write "+level2Golden+" if it is missing")

// level2Requests are the bodies of POST requests that need feature level 2, by their paths.
var level2Requests = map[string]string{
	"/v1/leases": `{"ttl":"1h"}`,
	"/v1/txn":    `{"then":[{"txn":{"then":[{"put":{"key":"nested","value":"v"}}]}}]}`,
}

func (c *cluster) post(m *member, path, body string) blackbox.Response {
	c.t.Helper()
	return c.request(http.MethodPost, m.URL+path, body, "Content-Type", "application/json")
}

// mustPost sends a request that must succeed. A node waits for the feature level by itself.
func (c *cluster) mustPost(m *member, path, body string) {
	c.t.Helper()
	if r := c.post(m, path+"?timeout=60s", body); !r.OK() {
		c.t.Fatalf("POST %s %s at %s: %+v", path, body, m.ID, r)
	}
}

// useLevel2 sends level2Requests to a node. They must succeed.
func (c *cluster) useLevel2(m *member) {
	c.t.Helper()
	for path, body := range level2Requests {
		c.mustPost(m, path, body)
	}
}

// sharesLeases checks that a lease which one node has granted is renewed, given a key and revoked through another node.
func (c *cluster) sharesLeases(granter, user *member) {
	c.t.Helper()
	var lease struct{ ID string }
	granted := c.post(granter, "/v1/leases?timeout=60s", `{"ttl":"1h"}`)
	if err := json.Unmarshal(granted.Body, &lease); err != nil || !granted.OK() {
		c.t.Fatalf("grant a lease at %s: %+v, %v", granter.ID, granted, err)
	}
	c.mustPost(user, "/v1/leases/"+lease.ID+"/renew", "")
	c.mustPost(user, "/v1/txn", fmt.Sprintf(`{"then":[{"txn":{"then":[{"put":{"key":"leased","value":"v","lease":%q}}]}}]}`, lease.ID))
	wantKey := func(status int) {
		c.t.Helper()
		for _, m := range c.Nodes {
			if r := c.request(http.MethodGet, m.URL+"/v1/kv/leased?timeout=60s", ""); r.Status != status {
				c.t.Errorf("the key of the lease at %s: %+v, want %d", m.ID, r, status)
			}
		}
	}
	wantKey(http.StatusOK)
	c.request(http.MethodDelete, user.URL+"/v1/leases/"+lease.ID+"?timeout=60s", "")
	wantKey(http.StatusNotFound)
}

// awaitRefusal repeats a request until it is rejected for its feature level, with the member old and its release as the
// cause. The request must never succeed.
func (c *cluster) awaitRefusal(level int, old *member, from release, send func() blackbox.Response) {
	c.t.Helper()
	need := fmt.Sprint("needs feature level ", level)
	must(c.t, blackbox.Await(c.ctx, "the rejection of a request that "+need, func(context.Context) error {
		r := send()
		if r.OK() {
			c.t.Fatalf("a request that %s was accepted although %s is old: %v", need, old.ID, r)
		}
		if !r.Has(need) || !r.Has(old.ID+" runs "+from.name) {
			return errors.New(r.String()) // a stall can end the timeout earlier
		}
		return nil
	}))
}

// refusesLevel2 checks that the node m rejects level2Requests, and names the member old and its release as the cause.
func (c *cluster) refusesLevel2(m, old *member, from release) {
	c.t.Helper()
	for path, body := range level2Requests {
		c.awaitRefusal(2, old, from, func() blackbox.Response { return c.post(m, path+"?timeout=300ms", body) })
	}
	// A node that had received a command that it does not know would stop before this write.
	c.sett("put", "after refusal", "v")
	if got := c.sett("get", "after refusal", "--endpoints", old.URL); got != "v" {
		c.t.Errorf("%s returned %q", old.ID, got)
	}
}

// writeLevel2Golden writes level2Golden with this version.
func writeLevel2Golden(t *testing.T, this string) {
	t.Helper()
	c, m := startSingle(t, this)
	c.putKeys()
	for _, grant := range []string{`"id":"1","ttl":"5m"`, `"id":"2","ttl":"800000h"`, `"id":"3","ttl":"5m"`, `"id":"4","ttl":"5m"`} {
		c.mustPost(m, "/v1/leases", "{"+grant+"}")
	}
	attach := func(key, lease, value string) {
		c.mustPost(m, "/v1/txn", fmt.Sprintf(`{"then":[{"txn":{"then":[{"put":{"key":"data/leased/%s","value":%q,"lease":%q}}]}}]}`, key, value, lease))
	}
	attach("short", "1", "v")
	attach("moved", "1", "v")
	attach("revoked", "3", "v")
	dir := t.TempDir()
	c.sett("snapshot", "save", filepath.Join(dir, "full.backup"))
	attach("moved", "2", strings.Repeat("in pieces ", 100))
	c.request(http.MethodDelete, m.URL+"/v1/leases/3?timeout=60s", "")
	c.sett("snapshot", "save", filepath.Join(dir, "changes.backup"), "--since", filepath.Join(dir, "full.backup"))
	items, err := json.Marshal(c.export(m))
	must(t, err)
	c.stop(m)
	must(t, errors.Join(os.WriteFile(filepath.Join(dir, "items.json"), items, 0o600), os.Rename(m.Dir, filepath.Join(dir, "data"))))
	writeGolden(t, level2Golden, dir)
}

// writeGolden packs dir into a new archive.
func writeGolden(t *testing.T, path, dir string) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	must(t, err)
	w := zip.NewWriter(f)
	must(t, errors.Join(w.AddFS(os.DirFS(dir)), w.Close(), f.Close()))
}

// unpackGolden returns a temporary directory with the content of an archive.
func unpackGolden(t *testing.T, path string) string {
	t.Helper()
	archive, err := zip.OpenReader(path)
	must(t, err)
	dir := t.TempDir()
	must(t, errors.Join(os.CopyFS(dir, archive), archive.Close()))
	return dir
}

func TestDataOfLevel2Opens(t *testing.T) {
	needCompat(t)
	t.Parallel()
	this := pathOf(t, thisVersion.binary)
	if *createLevel2 {
		writeLevel2Golden(t, this)
	}
	dir := unpackGolden(t, level2Golden)
	text, err := os.ReadFile(filepath.Join(dir, "items.json"))
	must(t, err)
	var items []item
	must(t, json.Unmarshal(text, &items))

	for _, source := range []string{"directory", "backups"} {
		c := newCluster(t, this, 1)
		m := c.Nodes[0]
		if source == "directory" {
			must(t, os.Rename(filepath.Join(dir, "data"), m.Dir))
		}
		c.start(this, c.Nodes, "--bootstrap-expect", "1")
		if source == "backups" {
			c.sett("snapshot", "restore", "--keep-revisions", filepath.Join(dir, "full.backup"), filepath.Join(dir, "changes.backup"))
		} else {
			c.mustPost(m, "/v1/leases/4/renew", "") // it has no keys
		}
		c.sameItems(source, c.export(m), items)
		for id, ttl := range map[string]string{"1": `"5m0s"`, "2": `"800000h0m0s"`} {
			if r := c.post(m, "/v1/leases/"+id+"/renew?timeout=60s", ""); r.Status != http.StatusOK || !r.Has(ttl) {
				t.Errorf("%s: renew the lease %s: %+v, want the ttl %s", source, id, r, ttl)
			}
		}
		c.request(http.MethodDelete, m.URL+"/v1/leases/1?timeout=60s", "")
		c.sameItems(source+" without the lease 1", c.export(m), slices.DeleteFunc(slices.Clone(items), func(it item) bool { return it.Key == "data/leased/short" }))
		c.sett("snapshot", "save", filepath.Join(dir, source+".backup")) // this compares the keys with the digest
	}
}

// level3Golden holds a data directory of feature level 3, whose log has each of the level's commands. Every later
// version must open it, so it must never be written again.
const level3Golden = "testdata/level3.zip"

var createLevel3 = flag.Bool("create-level3", false, "write "+level3Golden+" if it is missing")

const (
	level3Settings = `{"max_revision_keys":123456}`
	level3Token    = "the token of level 3"
)

func (c *cluster) setLevel3(m *member, timeout string) blackbox.Response {
	c.t.Helper()
	url := m.URL + "/v1/cluster/settings?timeout=" + timeout
	return c.request(http.MethodPut, url, level3Settings, "Content-Type", "application/json")
}

// refusesLevel3 checks that the node m rejects a command of feature level 3, and names the member old as the cause.
func (c *cluster) refusesLevel3(m, old *member, from release) {
	c.t.Helper()
	c.awaitRefusal(3, old, from, func() blackbox.Response { return c.setLevel3(m, "300ms") })
}

// useLevel3 waits until the cluster has given max_revision_keys its first value, and changes it.
func (c *cluster) useLevel3(m *member) {
	c.t.Helper()
	c.awaitSetting(m, `"max_revision_keys":`)
	if r := c.setLevel3(m, "60s"); r.Status != http.StatusOK {
		c.t.Fatalf("%s at %s: %+v", level3Settings, m.ID, r)
	}
}

// awaitLevel waits until a node reports the feature level.
func (c *cluster) awaitLevel(m *member, level int) {
	c.t.Helper()
	c.awaitSetting(m, fmt.Sprintf(`"feature_level":%d,`, level))
}

func (c *cluster) awaitSetting(m *member, want string) {
	c.t.Helper()
	must(c.t, blackbox.Await(c.ctx, m.ID+" to have "+want, func(context.Context) error {
		if r := c.request(http.MethodGet, m.URL+"/v1/cluster", ""); !r.Has(want) {
			return fmt.Errorf("%+v", r)
		}
		return nil
	}))
}

// writeLevel3Golden writes level3Golden with this version.
func writeLevel3Golden(t *testing.T, this string) {
	t.Helper()
	c, m := startSingle(t, this)
	c.useLevel3(m)
	c.stop(m)
	c.start(this, c.Nodes, "--bootstrap-expect", "1") // the list of terms begins with the next leader
	c.token = level3Token
	c.sett("incr", "counter", "--idempotency-key", "once") // with an alias
	c.mustPost(m, "/v1/auth/enable", fmt.Sprintf(`{"sha256":"%x"}`, sha256.Sum256([]byte(level3Token))))
	c.stop(m)
	dir := t.TempDir()
	must(t, os.Rename(m.Dir, filepath.Join(dir, "data")))
	writeGolden(t, level3Golden, dir)
}

func TestDataOfLevel3Opens(t *testing.T) {
	needCompat(t)
	t.Parallel()
	this := pathOf(t, thisVersion.binary)
	if *createLevel3 {
		writeLevel3Golden(t, this)
	}
	c := newCluster(t, this, 1)
	m := c.Nodes[0]
	must(t, os.Rename(filepath.Join(unpackGolden(t, level3Golden), "data"), m.Dir))
	c.token = level3Token
	c.start(this, c.Nodes, "--bootstrap-expect", "1")
	c.awaitSetting(m, strings.Trim(level3Settings, "{}"))
	if got := c.sett("get", "counter"); got != "1" {
		t.Errorf("the counter is %q", got)
	}
	if r := c.request(http.MethodGet, m.URL+"/v1/kv/counter", "", "Authorization", "Bearer other"); r.Status != 401 {
		t.Errorf("a request with an unknown token: %+v", r)
	}
}
