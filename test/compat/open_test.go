package compat

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/procs"
)

// The nodes have no tokens, and serve clients on all interfaces. The test reaches them on loopback.
func TestOpenClusterUpgradesWithInsecure(t *testing.T) {
	needCompat(t)
	old, this := pathOf(t, lastRelease.binary), pathOf(t, thisVersion.binary)
	c := newCluster(t, old, 3)
	n1, secret := c.Nodes[0], filepath.Join(t.TempDir(), "secret")
	c.sett("secret", "new", "--file", secret)
	for _, m := range c.Nodes {
		m.AddFlags("--cluster-secret-file", secret, "--http-advertise", m.HTTPAddr)
		m.HTTPAddr = fmt.Sprint("0.0.0.0:", procs.Port(m.HTTPAddr))
	}
	t.Cleanup(func() { // so that the nodes release their reserved addresses
		for _, m := range c.Nodes {
			m.HTTPAddr = strings.TrimPrefix(m.URL, "http://")
		}
	})
	c.start(old, c.Nodes, "--bootstrap-expect", "3")
	c.sett("settings", "set", "undo-window", "36h")
	c.putKeys()
	c.sett("del", "data/first")
	deleted, items := c.status(n1).Revision, c.export(n1)

	c.stop(n1)
	c.needsSetting(n1, this, "insecure")

	ledger := blackbox.NewLedger(nil)
	stopLoad := blackbox.Load{Endpoints: c.URLs(), Ledger: ledger, Rate: 40}.Start(c.ctx)
	defer stopLoad()
	for _, m := range c.Nodes {
		if m.Running() {
			c.stop(m)
		}
		c.start(this, []*member{m}, "--insecure")
		must(t, blackbox.AwaitAcked(c.ctx, ledger, ledger.Counts().Acked+10))
	}
	stopLoad()
	must(t, blackbox.Judge(c.ctx, c.URLs(), ledger))
	c.client = this
	for _, m := range c.Nodes {
		c.sameItems(m.ID, c.export(m), items)
		c.awaitSetting(m, `"undo_window":"36h"`)
	}
	c.sett("undo", fmt.Sprint(deleted), "--yes")
	if got := c.sett("get", "data/first"); got != "1" {
		t.Errorf("the deleted key has returned as %q", got)
	}
}

// An encrypted node of the last release wrote plain backups without being asked.
func TestEncryptedNodeKeepsItsPlainTargetOnRequest(t *testing.T) {
	needCompat(t)
	old, this := pathOf(t, lastRelease.binary), pathOf(t, thisVersion.binary)
	c, target, key := newCluster(t, old, 1), t.TempDir(), filepath.Join(t.TempDir(), "key")
	m := c.Nodes[0]
	c.sett("secret", "new", "--file", key)
	m.AddFlags(append(targetFlags(target), "--badger-encryption-key-file", key)...)
	c.start(old, c.Nodes, "--bootstrap-expect", "1")
	c.sett("put", "data/before", "v")
	c.awaitSaved(m, target)
	c.stop(m)

	c.needsSetting(m, this, "backup-key-file")
	c.client = this
	c.start(this, c.Nodes, "--backup-key-file", "none")
	c.sett("put", "data/after", "v")
	c.awaitSaved(m, target)
	if got := restoredFrom(t, this, target); len(got) != 2 {
		t.Errorf("the target has %+v, want the keys of both versions", got)
	}
}

// needsSetting checks that a node does not become ready with bin, and that it and the changelog name a setting. It
// leaves the node stopped.
func (c *cluster) needsSetting(m *member, bin, setting string) {
	c.t.Helper()
	m.Bin = bin
	must(c.t, m.Start())
	defer m.Kill()
	must(c.t, blackbox.Await(c.ctx, m.ID+" to name "+setting, func(ctx context.Context) error {
		if !m.Running() {
			if out := m.Tail(3); !strings.Contains(out, setting) {
				c.t.Fatalf("%s has ended, and does not name %s: %s", m.ID, setting, out)
			}
			return nil
		}
		err := blackbox.Ready(ctx, m.URL)
		if err == nil {
			c.t.Fatalf("%s is ready without the setting %s", m.ID, setting)
		}
		if !strings.Contains(err.Error(), setting) {
			return err
		}
		return nil
	}))
	if steps := readUpgradeSteps(c.t); !steps.mention("`" + setting) {
		c.t.Errorf("%s does not name `%s`", steps, setting)
	}
}
