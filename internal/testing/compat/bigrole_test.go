package compat

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/testing/blackbox"
)

// bigGrants is the number of long ranges with which a role needs feature level 5.
const bigGrants = 25

// grantLong gives the role big its range number i.
func (c *cluster) grantLong(m *member, i int, timeout string) blackbox.Response {
	c.t.Helper()
	bound := func(end string) string {
		return base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%04000d%s", i, end))
	}
	body := fmt.Sprintf(`{"name":"big","perm":{"key":%q,"range_end":%q}}`, bound("a"), bound("z"))
	return c.callEtcd(m, "auth/role/grant", body, timeout)
}

// makeRole makes the role big, with so many long ranges.
func (c *cluster) makeRole(m *member, grants int) {
	c.t.Helper()
	c.sett("policy", "put", "big")
	for i := 1; i <= grants; i++ {
		if r := c.grantLong(m, i, "60S"); !r.OK() {
			c.t.Fatalf("grant %d: %v", i, r)
		}
	}
}

// hasBigRole checks that a node has the last range of a role that needs feature level 5.
func (c *cluster) hasBigRole(m *member) {
	c.t.Helper()
	if r := c.request(http.MethodGet, m.URL+"/v1/auth/policies/big?timeout=60s", ""); !r.Has(fmt.Sprint(bigGrants, "z")) {
		c.t.Errorf("the big role at %s: %d %.200s", m.ID, r.Status, r.Body)
	}
}

// tooBig is part of the error for the role big.
const tooBig = `the policy "big" has more than 256 KiB`

func (c *cluster) failsAndLives(want string, args ...string) {
	c.t.Helper()
	cmd := c.command(args...)
	cmd.Env = append(cmd.Environ(), "SETT_FROM_TOKEN="+c.token)
	if _, err := output(cmd); err == nil || !strings.Contains(err.Error(), want) {
		c.t.Errorf("sett %v: %v, want %q", args, err, want)
	}
	c.awaitReady(c.Nodes)
}

// withholdsBigRole checks that a standby of level 4 reports the role big and lives, whether the role or the standby
// comes first. The standby continues when the role is deleted.
func (c *cluster) withholdsBigRole(old string) {
	c.t.Helper()
	source := c.Nodes[0]
	refused, m := startSingle(c.t, old)
	refused.token = c.token
	refused.failsAndLives(tooBig, "standby", "follow", "--from", source.URL)
	refused.stop(m)

	c.sett("policy", "delete", "big")
	standby, m := c.startStandby(old, source.URL)
	defer standby.stop(m)
	prints := func(want string, args ...string) {
		c.t.Helper()
		must(c.t, blackbox.Await(c.ctx, "the standby to print "+want, func(context.Context) error {
			if got := fmt.Sprint(output(standby.command(args...))); !strings.Contains(got, want) {
				return fmt.Errorf("it prints %s", got)
			}
			return nil
		}))
	}
	c.makeRole(source, bigGrants)
	prints(tooBig, "standby", "status")
	c.sett("put", "after-big", "has arrived")
	c.sett("policy", "delete", "big")
	prints("has arrived", "get", "after-big")
}

func TestBigRoleStopsNoOtherCluster(t *testing.T) {
	needCompat(t)
	t.Parallel()
	this := pathOf(t, thisVersion.binary)
	for _, r := range releases {
		if r.level != 4 {
			continue
		}
		c, old := newCluster(t, this, 1), pathOf(t, r.binary)
		source, target := c.Nodes[0], t.TempDir()
		c.start(this, c.Nodes, withEtcd(source, append(targetFlags(target), "--bootstrap-expect", "1"))...)
		c.sett("put", "k", "v")
		c.makeRole(source, bigGrants)
		standby, m := c.startStandby(this, source.URL)
		standby.hasBigRole(m)
		standby.stop(m)

		db := filepath.Join(t.TempDir(), "db")
		c.sett("backup", "--now")
		c.sett("export", "--format", "etcd", db)
		for _, args := range [][]string{{"restore", "--with-setup", target}, {"import", "--from-etcd-snapshot", db}} {
			other, m := startSingle(t, old)
			other.client = this
			other.failsAndLives("has more than 64 KiB", args...)
			if rev := other.status(m).Revision; rev != 1 {
				t.Errorf("sett %v has written keys, up to revision %d", args, rev)
			}
			other.stop(m)
		}
		c.withholdsBigRole(old)
	}
}
