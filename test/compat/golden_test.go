package compat

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

// Every later version must open the archives in testdata, so they are never written again. The commit that has added an
// archive has the code that wrote it.
var writeGoldens = flag.Bool("write", false, "write the golden archives of the last release, which must not exist")

// writeGolden packs dir and a description of its content into a new archive.
func writeGolden[Content any](t *testing.T, path, dir string, content Content) {
	t.Helper()
	text, err := json.Marshal(content)
	must(t, err, os.WriteFile(filepath.Join(dir, "content.json"), text, 0o600))
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	must(t, err)
	w := zip.NewWriter(f)
	must(t, w.AddFS(os.DirFS(dir)), w.Close(), f.Close())
}

// unpackGolden returns a temporary directory with the private files of an archive. The logs of a killed node end in
// many zeros, which it leaves as holes.
func unpackGolden(t *testing.T, path string) string {
	t.Helper()
	archive, err := zip.OpenReader(path)
	must(t, err)
	defer archive.Close()
	dir := t.TempDir()
	for _, f := range archive.File {
		name := filepath.Join(dir, f.Name)
		if f.FileInfo().IsDir() {
			must(t, os.MkdirAll(name, 0o700))
			continue
		}
		content, err := fs.ReadFile(archive, f.Name)
		must(t, err, os.WriteFile(name, bytes.TrimRight(content, "\x00"), 0o600), os.Truncate(name, int64(len(content))))
	}
	return dir
}

func readJSON[Content any](t *testing.T, path string) (content Content) {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err, json.Unmarshal(text, &content))
	return content
}

// listen listens on an address that a golden archive has recorded. It waits while another run of the tests uses it.
func (c *cluster) listen(addr string) (l net.Listener) {
	c.t.Helper()
	must(c.t, blackbox.Await(c.ctx, "another run to release "+addr, func(context.Context) (err error) {
		l, err = net.Listen("tcp", addr)
		if !errors.Is(err, syscall.EADDRINUSE) {
			long.Need(c.t, "the address "+addr, err, syscall.EADDRNOTAVAIL)
		}
		return err
	}))
	return l
}

// newClusterAt is newCluster with the same addresses in each run, on a loopback host that no other test uses.
func newClusterAt(t *testing.T, client string, size int, host string) *cluster {
	t.Helper()
	var lock net.Listener
	t.Cleanup(func() { // after the nodes have ended
		if lock != nil {
			lock.Close()
		}
	})
	c := newCluster(t, client, size)
	lock = c.listen(host + ":23900")
	for i, m := range c.Nodes {
		m.Release()
		for j, addr := range []*string{&m.HTTPAddr, &m.RaftAddr, &m.GossipAddr, &m.EtcdAddr} {
			*addr = fmt.Sprint(host, ":", 23910+10*i+j)
		}
		m.URL = "http://" + m.HTTPAddr
	}
	for _, m := range c.Nodes {
		m.Flags = []string{"--join", procs.Join(c.Nodes)}
	}
	return c
}
