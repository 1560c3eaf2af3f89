package compat

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/test/blackbox"
)

// startStandIns starts each node as etcd, with the binary of the same index, and waits until all are ready.
func (c *cluster) startStandIns(bins ...string) {
	c.t.Helper()
	var peers []string
	for _, m := range c.Nodes {
		peers = append(peers, m.ID+"=http://"+m.RaftAddr)
	}
	for i, m := range c.Nodes {
		m.Bin = filepath.Join(c.t.TempDir(), "etcd")
		must(c.t, os.Symlink(bins[i], m.Bin))
		must(c.t, m.StartWithArgs([]string{
			"--name", m.ID, "--data-dir", m.Dir, "--initial-cluster", strings.Join(peers, ","),
			"--listen-client-urls", m.URL, "--advertise-client-urls", m.URL,
			"--listen-peer-urls", "http://" + m.RaftAddr, "--initial-advertise-peer-urls", "http://" + m.RaftAddr,
		}))
	}
	c.awaitReady(c.Nodes)
}

// writeAsEtcd returns a directory of etcd for each node. They have the key k.
func (c *cluster) writeAsEtcd() (dirs []string) {
	c.t.Helper()
	c.startStandIns(c.client, c.client)
	c.sett("put", "k", "from etcd")
	_, err := blackbox.AwaitEqual(c.ctx, c.URLs())
	must(c.t, err)
	c.stop(c.Nodes...)
	for _, m := range c.Nodes {
		c.sett("handback", "--data-dir", m.Dir)
		dirs = append(dirs, filepath.Join(m.Dir, "member"))
	}
	return dirs
}

// takeOver starts the stand-ins on copies of etcd's directories.
func (c *cluster) takeOver(ofEtcd []string, bins ...string) {
	c.t.Helper()
	for i, m := range c.Nodes {
		m.Dir = c.t.TempDir()
		must(c.t, os.CopyFS(filepath.Join(m.Dir, "member"), os.DirFS(ofEtcd[i])))
	}
	c.startStandIns(bins...)
}

// allHave checks the value of a key at each node, at a feature level.
func (c *cluster) allHave(level int, key, value string) {
	c.t.Helper()
	for _, m := range c.Nodes {
		c.awaitLevel(m, level)
		if r := c.request(http.MethodGet, m.URL+"/v1/kv/"+key+"?timeout=60s", ""); string(r.Body) != value {
			c.t.Errorf("%s at %s: %v, want %q", key, m.ID, r, value)
		}
	}
}

func TestUpgradeAfterATakeoverByTwoVersions(t *testing.T) {
	needCompat(t)
	old, this := pathOf(t, lastRelease.binary), pathOf(t, thisVersion.binary)
	c := newCluster(t, old, 2)
	ofEtcd := c.writeAsEtcd()
	for _, bins := range [][]string{{old, this}, {this, old}} { // the same member copies its data, once in each version
		c.takeOver(ofEtcd, bins...)
		c.allHave(lastRelease.level, "k", "from etcd")
		c.stop(c.Nodes...)
	}
	// The way back of upgrading.md.
	back := command("sh", "-c", "mv member/sett/* .")
	back.Dir = c.Nodes[0].Dir
	_, err := output(back)
	must(t, err)
	c.startStandIns(old, old)
	c.allHave(lastRelease.level, "k", "from etcd")
	c.stop(c.Nodes...)

	c.startStandIns(this, this)
	c.allHave(feature.Highest, "k", "from etcd")
}
