//go:build unix

package main

import (
	"maps"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/settkv/sett/test/check"
)

// A node has started before its volume was mounted. Two renames stand for the mount. The volume is a copy, so that the
// node misses no file.
func TestNodeWritesNothingIntoALateVolume(t *testing.T) {
	t.Parallel()
	for _, stopped := range []bool{false, true} {
		dir := t.TempDir()
		data, volume := filepath.Join(dir, "data"), filepath.Join(dir, "volume")
		node := follow(t, program(t, "serve", "--data-dir", data, "--log-format", "text",
			"--http-addr", "127.0.0.1:0", "--raft-addr", "127.0.0.1:0", "--gossip-addr", "127.0.0.1:0"))
		node.until("node started")
		must(t, os.CopyFS(volume, os.DirFS(data)))
		before := filesButLogs(t, volume)
		check.Must(t, os.Rename(data, filepath.Join(dir, "hidden")), os.Rename(volume, data))
		if stopped {
			must(t, node.cmd.Process.Signal(syscall.SIGTERM))
		}
		node.until("was replaced, for example by a mount")
		if err := node.cmd.Wait(); err == nil {
			t.Errorf("stopped %v: the node has exited with 0", stopped)
		}
		if after := filesButLogs(t, data); !maps.Equal(before, after) {
			t.Errorf("stopped %v: the volume has changed from\n%v to\n%v", stopped, before, after)
		}
	}
}

// filesButLogs leaves out the value logs. A node may append zeros to one before it notices, and a start drops those.
func filesButLogs(t *testing.T, dir string) map[string]check.File {
	all := check.Files(t, dir)
	maps.DeleteFunc(all, func(name string, _ check.File) bool { return filepath.Ext(name) == ".vlog" })
	return all
}
