package compat

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/test/blackbox"
)

// All nodes get this version under load, and one of them holds the feature level. Then the last release is put back:
// on one node after a clean stop, and on the others after a kill.
func TestTrialOfAnUpgrade(t *testing.T) {
	needCompat(t)
	old, this := pathOf(t, lastRelease.binary), pathOf(t, thisVersion.binary)
	c, target := newCluster(t, old, 3), t.TempDir()
	n1 := c.Nodes[0]
	n2, n3 := c.Nodes[1], c.Nodes[2]
	args := append(targetFlags(target), "--bootstrap-expect", "3",
		"--snapshot-threshold", "20", "--snapshot-interval", "1s", "--trailing-logs", fmt.Sprint(trailingLogs))
	held := slices.Concat(args, holdFlags)
	c.start(old, c.Nodes, args...)
	s := c.fill()
	ledger := blackbox.NewLedger(nil)
	stopLoad := blackbox.Load{Endpoints: c.URLs(), Ledger: ledger, Rate: 40}.Start(c.ctx)
	defer stopLoad()
	replace := func(m *member, bin string, args []string) {
		c.stop(m)
		c.start(bin, []*member{m}, args...)
		must(t, blackbox.AwaitAcked(c.ctx, ledger, ledger.Counts().Acked+10))
	}

	replace(n1, this, held)
	replace(n2, this, args)
	replace(n3, this, args)
	c.restartBehind(n1, this, held) // it holds the level while it is down, too
	c.awaitLevel(n2, lastRelease.level)
	c.useIntegers(n2)
	c.useQueue(n2, n3)
	c.sett("backup", "--now")

	replace(n1, old, args)
	n2.Kill()
	n3.Kill()
	c.start(old, []*member{n2, n3}, args...)
	must(t, blackbox.AwaitAcked(c.ctx, ledger, ledger.Counts().Acked+10))
	stopLoad()
	_, err := blackbox.AwaitEqual(c.ctx, c.URLs())
	must(t, err)
	must(t, blackbox.Judge(c.ctx, c.URLs(), ledger))
	for _, m := range c.Nodes {
		c.check(m, s)
	}
	c.awaitSaved(n1, target)
	c.sameContent("the target of both versions", restoredFrom(t, old, target), s.Items)
}

var holdFlags = []string{"--hold-feature-level", fmt.Sprint(lastRelease.level)}

func TestTrialOfANewClusterAndItsEnd(t *testing.T) {
	needCompat(t)
	old, this := pathOf(t, lastRelease.binary), pathOf(t, thisVersion.binary)
	c, m := startSingle(t, this, holdFlags...)
	c.awaitLevel(m, lastRelease.level)
	c.putKeys()
	file := filepath.Join(t.TempDir(), "backup")
	c.sett("snapshot", "save", file)
	c.sett("put", "data/later", "v")
	c.sett("restore", file)
	c.sett("undo", fmt.Sprint(c.status(m).Revision), "--yes")
	items := c.export(m)
	m.Kill()
	c.start(old, c.Nodes)
	c.sameItems("put back", c.export(m), items)

	c.stop(m)
	c.start(this, c.Nodes)
	c.awaitLevel(m, feature.Highest)
	c.stop(m)
	c.start(this, c.Nodes, holdFlags...) // too late
	c.awaitLevel(m, feature.Highest)
}
