package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/settkv/sett/internal/testing/blackbox"
)

// trailingLogs is the number of entries that the nodes keep behind a snapshot.
const trailingLogs = 10

// stored is everything besides the load that a cluster holds.
type stored struct {
	items, past []item
	pinned      string            // the revision of past
	lists       map[string]string // the output of commands, by their arguments
	settings    string
	shopToken   string
}

// fill stores everything that a cluster can store.
func (c *cluster) fill() (s stored) {
	c.token = c.sett("auth", "enable")
	c.t.Setenv("SETT_TOKEN", c.token) // for package blackbox
	c.changeSettings(otherSettings)
	c.sett("policy", "put", "shop", "--allow", "data/=read,write", "--allow", "data/size/=", "--cluster", "debug")
	s.shopToken = c.sett("token", "create", "shop", "--policy", "shop", "--ttl", "720h")
	c.putKeys()
	c.sett("put", "full/1", "v")
	c.sett("quota", "set", "full/", "--keys", "1", "--bytes", "1MiB")
	s.pinned = fmt.Sprint(c.status(c.Nodes[0]).Revision)
	c.sett("pin", s.pinned, "--ttl", "1h")
	s.past = c.export(c.Nodes[0], "--revision", s.pinned)
	c.sett("compact", "3")
	c.sett("del", "data/typed")
	c.sett("incr", "data/counter", "--idempotency-key", "once")
	s.items, s.settings, s.lists = c.export(c.Nodes[0]), c.settings(c.Nodes[0]), map[string]string{}
	for _, args := range []string{"policy list", "policy get shop", "token list", "quota list", "pins", "usage data/"} {
		s.lists[args] = c.sett(strings.Fields(args)...)
	}
	return s
}

// check compares what one node holds with s.
func (c *cluster) check(m *member, s stored) {
	t := c.t
	t.Helper()
	if got := c.sett("incr", "data/counter", "--idempotency-key", "once", "--endpoints", m.URL); got != "4" {
		t.Errorf("%s: a retry of the increment returned %s, want 4", m.ID, got)
	}
	c.sameItems(m.ID, c.export(m), s.items)
	c.sameItems(m.ID+" at the pinned revision", c.export(m, "--revision", s.pinned), s.past)
	if got := c.settings(m); got != s.settings {
		t.Errorf("%s has the settings %s, want %s", m.ID, got, s.settings)
	}
	for args, want := range s.lists {
		if got := c.sett(append(strings.Fields(args), "--endpoints", m.URL)...); got != want {
			t.Errorf("%s: sett %s printed\n%s\nwant\n%s", m.ID, args, got, want)
		}
	}
	for _, r := range []struct {
		method, path, token string
		status              int
		body                string
	}{
		{http.MethodGet, "data/first?", s.shopToken, http.StatusOK, "1"},
		{http.MethodGet, "data/size/512?", s.shopToken, http.StatusForbidden, "forbidden"},
		{http.MethodGet, "data/first?", "unknown", http.StatusUnauthorized, ""},
		{http.MethodGet, "data/first?revision=2&", c.token, http.StatusGone, "compacted"},
		{http.MethodPut, "full/2?", c.token, http.StatusInsufficientStorage, "quota"},
	} {
		if got := c.request(r.method, m.URL+"/v1/kv/"+r.path+"timeout=60s", "", "Authorization", "Bearer "+r.token); got.Status != r.status || !got.Has(r.body) {
			t.Errorf("%s: %s %s: %+v, want %d with %q", m.ID, r.method, r.path, got, r.status, r.body)
		}
	}
}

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

// The nodes of a release are replaced one by one under load. Each version leads the other, and sends it a snapshot. The
// commands are those of the release throughout. The newer feature levels begin with the last node.
func TestRollingUpgrade(t *testing.T) {
	needCompat(t)
	for _, r := range releases {
		t.Run(r.name, func(t *testing.T) { upgradeFrom(t, r) }) // not in parallel, because fill sets the environment
	}
}

func upgradeFrom(t *testing.T, from release) {
	old, this := pathOf(t, from.binary), pathOf(t, thisVersion.binary)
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
	if from.level >= 3 {
		args = append(args, targetFlags(target[0])...)
		args = append(args, "--backup-key-file", file("age.pub"))
	}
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

	// checkMixed makes leader lead, and sends requests of newer feature levels to an upgraded node while n3 is still old.
	checkMixed := func(upgraded, leader *member) {
		t.Helper()
		c.lead(leader)
		c.awaitLevel(upgraded, from.level)
		if from.level < 3 {
			c.refusesLevel3(upgraded, n3, from)
			c.refusesUsersAndMembers(upgraded, n3, from)
		} else {
			c.useLevel3(upgraded)
			c.awaitSaved(leader, target...)
		}
		if from.level == 3 {
			c.refusesIntegers(upgraded, n3, from)
			c.refusesQueues(upgraded, n3, from)
			c.refusesStandby(upgraded, n3, from)
		} else if from.level > 3 {
			c.useIntegers(upgraded)
			c.useIntegers(n3)
			c.useQueue(upgraded, n3)
			c.useQueue(n3, upgraded)
			c.refusesDelays(upgraded, n3, from)
		}
		if from.level < 2 {
			c.refusesLevel2(upgraded, n3, from)
			return
		}
		c.sharesLeases(upgraded, n3)
		c.sharesLeases(n3, upgraded)
		c.deletesByPattern(upgraded, n3, from)
		must(t, blackbox.AwaitAcked(c.ctx, ledger, ledger.Counts().Acked+20))
	}
	c.sett("put", "brief", "v", "--ttl", "5s")
	c.restartBehind(n1, this, withEtcd(n1, args))
	c.check(n1, s)
	checkMixed(n1, n3)
	checkMixed(n1, n1)
	c.restartBehind(n2, old, args)
	// The old followers must apply the new leader's commands of every kind.
	c.sett("policy", "put", "mixed", "--allow", "=read")
	c.sett("token", "create", "mixed", "--policy", "mixed")
	c.sett("token", "revoke", "mixed")
	c.sett("policy", "delete", "mixed")
	c.sett("quota", "set", "full/", "--keys", "1", "--bytes", "1MiB")
	c.sett("unpin", c.sett("pin", s.pinned, "--ttl", "1h"))
	c.changeSettings(otherSettings)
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
		c.awaitLevel(m, thisLevel)
		c.useLevel2(m)
		c.useLevel3(m)
		c.useIntegers(m)
		c.useQueue(m, m)
	}
	if from.level > 3 {
		c.attempt(n1, "mixed", 4, "&delay=1h") // a stored job keeps its attempts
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
	if from.level >= 3 {
		c.awaitSaved(n1, target...)
		c.sameContent("the target of both versions", restoredFrom(t, this, target...), s.items)
	}
	c.undoOldDelete(from)
	c.sett("del", "data/first")
	c.sett("snapshot", "restore", file("full"), file("increment"), "--key-file", file("age"))
	c.sameContent("restored", c.export(n3), s.items)
	if got := c.sett("get", "later"); got != "in the increment" {
		t.Errorf("the key of the increment has the value %q", got)
	}
	if from.level >= 3 {
		standby := this
		if from.level >= 4 { // a site that is not upgraded yet follows this version, and the other way round
			standby = old
			c.withholdsBigRole(old)
		}
		c.switchAwayAndBack(standby)
		c.wasStandby(c.Nodes[0])
	}
}

// undoOldDelete takes back the delete of fill, which a release has applied.
func (c *cluster) undoOldDelete(from release) {
	t := c.t
	t.Helper()
	newest := func() (r struct {
		Revision     uint64
		Author, Time string
	}) {
		must(t, json.Unmarshal([]byte(c.sett("changes", "--match", "data/typed", "--limit", "1", "--output", "json")), &r))
		return r
	}
	author := "" // level 3 adds authors and the undo window
	if from.level >= 3 {
		author = "admin"
	}
	deleted := newest()
	c.sett("undo", fmt.Sprint(deleted.Revision), "--yes")
	if undone := newest(); deleted.Time == "" || deleted.Author != author || undone.Author != "admin" {
		t.Errorf("the release's delete is %+v, and its undo %+v", deleted, undone)
	}
	if got, want := c.sett("get", "data/typed"), c.sett("get", "data/typed", "--revision", fmt.Sprint(deleted.Revision-1)); got != want {
		t.Errorf("the key has returned as %q, want %q", got, want)
	}
	got := c.request(http.MethodGet, c.Nodes[0].URL+"/v1/cluster", "")
	if got.Has(`"undo_window":"0s"`) != (from.level < 3) {
		t.Errorf("an upgrade has turned the undo window on or off: %+v", got)
	}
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

// Until the feature level rises, a release can be put back, also after a kill. It has all writes without a quorum.
func TestDowngradeAfterAKill(t *testing.T) {
	needCompat(t)
	for _, r := range releases {
		old := pathOf(t, r.binary)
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
		copied := filepath.Join(t.TempDir(), "copy") // the oldest release inspects a killed node only by changing it
		must(t, os.CopyFS(copied, os.DirFS(n1.Dir)))
		out := c.sett("node", "inspect", "--data-dir", copied, "--keys", "--recover")
		if !strings.Contains(out, `key "last"`) {
			t.Errorf("%s does not see the last write:\n%s", r.name, out)
		}
		c.start(old, c.Nodes)
		if got := c.sett("get", "last", "--endpoints", n1.URL); got != "acknowledged" {
			t.Errorf("%s reads %q", r.name, got)
		}
	}
}
