package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/settkv/sett/test/blackbox"
)

// level2Golden holds a data directory of feature level 2, a chain of backups with the same keys, and an export of these. Every
// later version must open it, so it must never be written again.
const level2Golden = "testdata/level2.zip"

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

func TestDataOfLevel2Opens(t *testing.T) {
	needCompat(t)
	this := pathOf(t, thisVersion.binary)
	dir := unpackGolden(t, level2Golden)
	items := readJSON[[]item](t, filepath.Join(dir, "items.json"))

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

const (
	level3Settings = `{"max_revision_keys":123456}`
	level3Token    = "the token of level 3"
)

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

func TestDataOfLevel3Opens(t *testing.T) {
	needCompat(t)
	this := pathOf(t, thisVersion.binary)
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
