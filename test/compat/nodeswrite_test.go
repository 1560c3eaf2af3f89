package compat

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// writeNodesGolden writes the archive of nodesContent with the last release.
func writeNodesGolden(t *testing.T, path string) {
	a := nodesArchive{release: lastRelease.name, dir: t.TempDir(), bin: pathOf(t, lastRelease.binary)}
	a.Level = lastRelease.level
	t.Run("write cluster", a.writeCluster)
	t.Run("write encrypted", a.writeEncrypted)
	t.Run("write stand-ins", a.writeStandIns)
	if t.Failed() {
		t.FailNow()
	}
	writeGolden(t, path, a.dir, a.nodesContent)
}

func (a *nodesArchive) writeCluster(t *testing.T) {
	c := a.threeNodes(t)
	n1, key := c.Nodes[0], backupKey(t, a.file("age"))
	c.sett("secret", "new", "--file", a.file("secret"))
	must(t, os.Mkdir(a.file("target"), 0o700))
	c.start(a.bin, c.Nodes, "--bootstrap-expect", "3")
	c.awaitLevel(n1, a.Level)
	c.sett("incr", "counted", "--idempotency-key", "once")
	c.sett("put", "shop/eu/mail/_dead/1", "job")
	a.stored = c.fill()
	since := fmt.Sprint(c.status(n1).Revision)
	c.sett("snapshot", "save", a.file("full"), "--key-file", key)
	c.sett("put", "data/later", "in the increment")
	c.sett("del", "data/empty")
	c.sett("snapshot", "save", a.file("increment"), "--since", since, "--key-file", key)
	a.Backup = c.export(n1)
	c.lead(n1)
	for _, m := range c.Nodes[:2] { // n3 has never flushed its data
		c.mustPost(m, "/v1/snapshot", "")
	}

	c.sett("del", "data/shrunk")
	c.sett("incr", "data/counter")
	c.describe(&a.stored)
	c.awaitSaved(n1, a.file("target"), "--key-file", key)
	c.killAfterAWrite()
	for _, m := range c.Nodes {
		if c.filesHave(m.Dir+"/raft/log/*", logged) && !c.filesHave(m.Dir+"/state/*/db/*", logged) {
			t.Logf("%s has the last write only in its log", m.ID)
			return
		}
	}
	t.Fatal("all nodes have stored the last write before the kill; try again")
}

// killAfterAWrite kills all nodes as soon as the first one has acknowledged the key logged.
func (c *cluster) killAfterAWrite() {
	c.t.Helper()
	r := c.request(http.MethodPut, c.Nodes[0].URL+"/v1/kv/logged?timeout=60s", logged)
	for _, m := range slices.Backward(c.Nodes) {
		must(c.t, m.Signal(syscall.SIGKILL))
	}
	for _, m := range c.Nodes {
		m.Kill()
	}
	if !r.OK() {
		c.t.Fatalf("the last write: %v", r)
	}
}

func (a *nodesArchive) writeEncrypted(t *testing.T) {
	c, m := a.encryptedNode(t)
	c.sett("secret", "new", "--file", a.file("key"))
	c.start(a.bin, c.Nodes, "--bootstrap-expect", "1")
	c.sett("put", "data/flushed", strings.Repeat("in pieces ", 100))
	c.stop(m)
	c.start(a.bin, c.Nodes)
	c.sett("put", "data/logged", logged)
	a.Encrypted = c.export(m)
	m.Kill()
}

func (a *nodesArchive) writeStandIns(t *testing.T) {
	c := newClusterAt(t, a.bin, 2, hostOf(a.release, 2))
	c.takeOver(c.writeAsEtcd(), a.bin, a.bin)
	c.allHave(a.Level, "k", "from etcd")
	c.killAfterAWrite()
	for _, m := range c.Nodes {
		must(t, os.Rename(m.Dir, a.file("standin-"+m.ID)))
	}
}
