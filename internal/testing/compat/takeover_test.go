package compat

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/testing/blackbox"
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

// A takeover records the end of etcd's log from feature level 4 on. With a member of 0.1.0 it must complete without
// that, and the members must accept the missing record after the upgrade.
func TestUpgradeAfterATakeoverByTwoVersions(t *testing.T) {
	needCompat(t)
	t.Parallel()
	for _, r := range []release{release010, lastRelease} {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			takeOverBeside(t, r)
		})
	}
}

func takeOverBeside(t *testing.T, from release) {
	old, this := pathOf(t, from.binary), pathOf(t, thisVersion.binary)
	c := newCluster(t, this, 2)
	c.startStandIns(this, this)
	c.sett("put", "k", "from etcd")
	_, err := blackbox.AwaitEqual(c.ctx, c.URLs())
	must(t, err)
	c.stop(c.Nodes...)
	var ofEtcd []string
	for _, m := range c.Nodes {
		c.sett("handback", "--data-dir", m.Dir)
		ofEtcd = append(ofEtcd, filepath.Join(m.Dir, "member"))
	}
	serves := func(level int, bins ...string) {
		c.startStandIns(bins...)
		for _, m := range c.Nodes {
			c.awaitLevel(m, level)
			if r := c.request(http.MethodGet, m.URL+"/v1/kv/k?timeout=60s", ""); string(r.Body) != "from etcd" {
				t.Errorf("%s at level %d: %v", m.ID, level, r)
			}
		}
		c.stop(c.Nodes...)
	}
	for _, bins := range [][]string{{old, this}, {this, old}} { // the same member copies its data, once in each version
		for i, m := range c.Nodes {
			m.Dir = t.TempDir()
			must(t, os.CopyFS(filepath.Join(m.Dir, "member"), os.DirFS(ofEtcd[i])))
		}
		serves(from.level, bins...)
	}
	serves(thisLevel, this, this)
}
