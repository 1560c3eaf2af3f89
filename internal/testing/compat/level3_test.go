package compat

import (
	"context"
	"crypto/sha256"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/testing/blackbox"
)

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
