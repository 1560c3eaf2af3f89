package compat

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/test/blackbox"
)

// trailingLogs is the number of entries that the nodes keep behind a snapshot.
const trailingLogs = 10

// restartBehind stops a node, and starts it with bin when the others have dropped the entries that it lacks. So it must
// install a snapshot of the leader.
func (c *cluster) restartBehind(m *member, bin string, args []string) {
	c.t.Helper()
	generation := func() string {
		b, err := os.ReadFile(filepath.Join(m.Dir, "state", "CURRENT"))
		must(c.t, err)
		return string(b)
	}
	c.stop(m)
	before := generation()
	for _, other := range c.Nodes {
		if other != m {
			c.awaitSnapshot(other, c.status(other).LastLogIndex+2*trailingLogs)
		}
	}
	c.start(bin, []*member{m}, args...)
	must(c.t, blackbox.Await(c.ctx, m.ID+" to install a snapshot", func(context.Context) error {
		if generation() == before {
			return errors.New("it still has its own data")
		}
		return nil
	}))
}

// lead makes a node the leader.
func (c *cluster) lead(m *member) {
	c.t.Helper()
	must(c.t, blackbox.Await(c.ctx, m.ID+" to lead", func(context.Context) error {
		_, err := output(c.command("transfer-leader", m.ID))
		if role := c.status(m).Role; role != "leader" {
			return fmt.Errorf("it is a %s: %v", role, err)
		}
		return nil
	}))
}

// The nodes of the last release are replaced one by one under load. Each version leads the other, and sends it a
// snapshot. The commands are those of the release throughout.
func TestRollingUpgrade(t *testing.T) {
	needCompat(t)
	old, this := pathOf(t, lastRelease.binary), pathOf(t, thisVersion.binary)
	c := newCluster(t, old, 3)
	n1, n2, n3 := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	file := func(name string) string { return filepath.Join(filepath.Dir(n1.Dir), name) }
	c.sett("secret", "new", "--file", file("secret"))
	c.sett("secret", "new", "--file", file("key"))
	args := []string{
		"--bootstrap-expect", "3", "--cluster-secret-file", file("secret"), "--badger-encryption-key-file", file("key"),
		"--snapshot-threshold", "20", "--snapshot-interval", "1s", "--trailing-logs", fmt.Sprint(trailingLogs),
	}
	backupKey(t, file("age"))
	target := []string{t.TempDir(), "--key-file", file("age")}
	args = slices.Concat(args, targetFlags(target[0]), []string{"--backup-key-file", file("age.pub")})
	c.start(old, c.Nodes, args...)
	s := c.fill()
	backupAt := fmt.Sprint(c.status(n1).Revision)
	c.sett("snapshot", "save", file("full"), "--key-file", file("age"))
	c.sett("put", "later", "in the increment")
	c.sett("snapshot", "save", file("increment"), "--since", backupAt, "--key-file", file("age"))

	ledger := blackbox.NewLedger(nil)
	stopLoad := blackbox.Load{Endpoints: c.URLs(), Ledger: ledger, Rate: 40}.Start(c.ctx)
	defer stopLoad()
	stopCounter := c.startCounter()

	// checkMixed makes leader lead, and uses the features through an upgraded node and through n3, which is still old.
	checkMixed := func(upgraded, leader *member) {
		t.Helper()
		c.lead(leader)
		c.awaitLevel(upgraded, lastRelease.level)
		c.awaitSaved(leader, target...)
		for _, pair := range [][2]*member{{upgraded, n3}, {n3, upgraded}} {
			c.useIntegers(pair[0])
			c.useQueue(pair[0], pair[1])
			c.sharesLeases(pair[0], pair[1])
		}
		c.deletesByPattern(upgraded, n3)
		must(t, blackbox.AwaitAcked(c.ctx, ledger, ledger.Counts().Acked+20))
	}
	c.sett("put", "brief", "v", "--ttl", "5s")
	c.restartBehind(n1, this, withEtcd(n1, args))
	c.check(n1, s)
	checkMixed(n1, n3)
	checkMixed(n1, n1)
	c.restartBehind(n2, old, args)
	// The old followers must apply the new leader's commands of every kind.
	c.sett("policy", "put", "mixed", "--allow", "mixed/=read")
	c.sett("token", "create", "mixed", "--policy", "mixed")
	c.sett("token", "revoke", "mixed")
	c.sett("policy", "delete", "mixed")
	c.sett("quota", "set", "full/", "--keys", "1", "--bytes", "1MiB")
	c.sett("unpin", c.sett("pin", s.Pinned, "--ttl", "1h"))
	c.changeSettings(lastingSettings)
	c.check(n2, s)
	for _, m := range []*member{n2, n3} { // these open their own data
		c.stop(m)
		c.start(this, []*member{m}, withEtcd(m, args)...)
		must(t, blackbox.AwaitAcked(c.ctx, ledger, ledger.Counts().Acked+20))
		c.check(m, s)
		if m == n2 {
			checkMixed(n2, n1)
		}
	}
	for _, m := range c.Nodes {
		c.awaitLevel(m, feature.Highest)
	}
	hasUsersAndMembers := c.useUsersAndMembers(n1)
	c.makeRole(n1, bigGrants)
	for _, list := range []string{"policy list", "token list"} {
		s.lists[list] = c.sett(strings.Fields(list)...)
	}
	c.lead(n2)
	c.restartBehind(n1, this, withEtcd(n1, args)) // the snapshot has a list of terms
	c.check(n1, s)
	c.stop(n3)
	c.start(this, []*member{n3}, withEtcd(n3, args)...)
	for _, m := range c.Nodes {
		hasUsersAndMembers(m)
		c.hasBigRole(m)
	}
	stopLoad()
	stopCounter()
	must(t, blackbox.Await(c.ctx, "a key to expire", func(context.Context) error {
		if r := c.request(http.MethodGet, n1.URL+"/v1/kv/brief", ""); r.Status != http.StatusNotFound {
			return fmt.Errorf("%+v", r)
		}
		return nil
	}))
	_, err := blackbox.AwaitEqual(c.ctx, c.URLs())
	must(t, err)
	if err := blackbox.Judge(c.ctx, c.URLs(), ledger); err != nil {
		t.Error(err)
	}
	t.Log(ledger.Counts())

	c.client = this
	c.awaitSaved(n1, target...)
	c.sameContent("the target of both versions", restoredFrom(t, this, target...), s.Items)
	c.undoOldDelete(lastRelease.level)
	c.sett("del", "data/first")
	c.sett("snapshot", "restore", file("full"), file("increment"), "--key-file", file("age"))
	c.sameContent("restored", c.export(n3), s.Items)
	if got := c.sett("get", "later"); got != "in the increment" {
		t.Errorf("the key of the increment has the value %q", got)
	}
	c.switchAwayAndBack(old) // a site that is not upgraded yet follows this version, and the other way round
	c.wasStandby(n1)
}

// backupKey writes a key for encrypted backups to path, and its public key to path.pub. It returns path.
func backupKey(t *testing.T, path string) string {
	t.Helper()
	key, err := age.GenerateX25519Identity()
	must(t, err)
	must(t, os.WriteFile(path, []byte(key.String()+"\n"), 0o600))
	must(t, os.WriteFile(path+".pub", []byte(key.Recipient().String()+"\n"), 0o600))
	return path
}

// Until the feature level rises, the last release can be put back, also after a kill. It has all writes without a
// quorum.
func TestDowngradeAfterAKill(t *testing.T) {
	needCompat(t)
	old := pathOf(t, lastRelease.binary)
	c := newCluster(t, old, 3)
	n1 := c.Nodes[0]
	c.start(old, c.Nodes, "--bootstrap-expect", "3")
	c.stop(n1)
	c.start(pathOf(t, thisVersion.binary), []*member{n1})
	c.lead(n1)
	c.sett("put", "last", "acknowledged")
	for _, m := range c.Nodes {
		m.Kill()
	}
	out := c.sett("node", "inspect", "--data-dir", n1.Dir, "--keys")
	if !strings.Contains(out, `key "last"`) {
		t.Errorf("%s does not see the last write:\n%s", lastRelease.name, out)
	}
	c.start(old, c.Nodes)
	if got := c.sett("get", "last", "--endpoints", n1.URL); got != "acknowledged" {
		t.Errorf("%s reads %q", lastRelease.name, got)
	}
}
