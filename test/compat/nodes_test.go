package compat

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/test/blackbox"
)

// nodesContent describes an archive with the killed nodes of a release:
//
//   - n1, n2 and n3 are a cluster with a secret. Some of its writes are only in the logs.
//   - full and increment are its encrypted backups. From 0.1.0 on, target is its encrypted backup target.
//   - encrypted is a cluster of one with an encryption key. It is small, because it does not compress.
//   - From 0.1.0 on, standin-n1 and standin-n2 have taken over from etcd.
type nodesContent struct {
	stored
	Level     int
	Backup    []item // of full and increment
	Encrypted []item
}

// logged is the value of the last write before a kill.
const logged = "only in the log"

// hostOf returns the address of one of the clusters of a release.
func hostOf(release string, cluster int) string {
	return fmt.Sprint("127.", strings.TrimPrefix(release, "0."), ".", 100+cluster)
}

func TestKilledNodesOpen(t *testing.T) {
	needCompat(t)
	for _, release := range []string{"0.0.2", "0.0.3", "0.1.0", "0.2.0", "0.3.0"} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			path := "testdata/" + release + "-nodes.zip"
			if *writeGoldens && release == lastRelease.name {
				writeNodesGolden(t, path)
			}
			a := nodesArchive{release: release, dir: unpackGolden(t, path), bin: pathOf(t, thisVersion.binary)}
			a.nodesContent = readJSON[nodesContent](t, a.file("content.json"))
			t.Run("backups", a.restoreBackups)
			t.Run("cluster", a.openCluster)
			t.Run("encrypted", a.openEncrypted)
			if a.Level >= feature.Level3 {
				t.Run("stand-ins", a.openStandIns)
			}
		})
	}
}

// nodesArchive is an unpacked archive, and the binary that works with it.
type nodesArchive struct {
	nodesContent
	release, dir, bin string
}

func (a *nodesArchive) file(name string) string { return filepath.Join(a.dir, name) }

// threeNodes returns the stopped cluster of the archive.
func (a *nodesArchive) threeNodes(t *testing.T) *cluster {
	c := newClusterAt(t, a.bin, 3, hostOf(a.release, 0))
	for _, m := range c.Nodes {
		m.Dir = a.file(m.ID)
		m.AddFlags("--cluster-secret-file", a.file("secret"))
		if a.Level >= feature.Level3 {
			m.AddFlags(append(targetFlags(a.file("target")), "--backup-key-file", a.file("age.pub"))...)
		}
	}
	return c
}

func (a *nodesArchive) encryptedNode(t *testing.T) (*cluster, *member) {
	c := newClusterAt(t, a.bin, 1, hostOf(a.release, 1))
	m := c.Nodes[0]
	m.Dir = a.file("encrypted")
	m.AddFlags("--badger-encryption-key-file", a.file("key"))
	return c, m
}

func (a *nodesArchive) restoreBackups(t *testing.T) {
	c := newCluster(t, a.bin, 0)
	got := restoredFrom(t, a.bin, a.file("full"), a.file("increment"), "--key-file", a.file("age"))
	c.sameContent("the files", got, a.Backup)
	if a.Level >= feature.Level3 {
		c.sameContent("the target", restoredFrom(t, a.bin, a.file("target"), "--key-file", a.file("age")), a.Items)
	}
}

func (a *nodesArchive) openCluster(t *testing.T) {
	c := a.threeNodes(t)
	c.useToken(a.AdminToken)
	// The pin and the result of the idempotency key "once" have expired, so only a stopped node shows them.
	records := c.sett("node", "inspect", "--data-dir", c.Nodes[0].Dir, "--keys")
	const result = "stored result of 200651a8b2d5912f692db89468a7d47d"
	for _, want := range []string{`pin/.*"revision":` + a.Pinned + ",", result} {
		if !regexp.MustCompile(want).MatchString(records) {
			t.Errorf("the data has no record %q", want)
		}
	}
	c.start(a.bin, c.Nodes)
	c.allHave(feature.Highest, "logged", logged)
	c.wantActive(true)
	for _, m := range c.Nodes {
		c.checkLasting(m, a.stored)
	}
	c.awaitText("/v1/queues", `"name":"shop/eu/mail"`) // the cluster lists deep queues from level 5 on
	c.undoOldDelete(a.Level)
	_, err := blackbox.AwaitEqual(c.ctx, c.URLs())
	must(t, err)
	c.sett("backup", filepath.Join(t.TempDir(), "backup")) // this compares the keys with the digest
	if a.Level >= feature.Level3 {
		target := []string{a.file("target"), "--key-file", a.file("age")}
		c.awaitSaved(c.Nodes[0], target...)
		c.sameContent("the continued target", restoredFrom(t, a.bin, target...), c.export(c.Nodes[0]))
	}
}

func (a *nodesArchive) openEncrypted(t *testing.T) {
	c, m := a.encryptedNode(t)
	c.start(a.bin, c.Nodes)
	c.awaitLevel(m, feature.Highest)
	c.sameItems(m.ID, c.export(m), a.Encrypted)
}

// A takeover records the end of etcd's log from feature level 4 on. The members must accept a missing record.
func (a *nodesArchive) openStandIns(t *testing.T) {
	c := newClusterAt(t, a.bin, 2, hostOf(a.release, 2))
	for _, m := range c.Nodes {
		m.Dir = a.file("standin-" + m.ID)
	}
	c.startStandIns(a.bin, a.bin)
	c.allHave(feature.Highest, "k", "from etcd")
	c.allHave(feature.Highest, "logged", logged)
}
