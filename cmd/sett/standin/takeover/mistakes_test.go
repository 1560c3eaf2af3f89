//go:build linux

package takeover

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

func expectError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want %q", err, want)
	}
}

// keepOnly removes all but one name from dir.
func keepOnly(t *testing.T, dir, name string) {
	entries, err := os.ReadDir(dir)
	check.Must(t, err)
	for _, e := range entries {
		if e.Name() != name {
			check.Must(t, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
}

func TestFenceWithoutDataFoundsNoCluster(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := newStandIns(t, 1)
	_, err := Open(t.Context(), Config{Dir: s.dirs[0]}) // as if killed between the fence and the formation
	check.Must(t, err)
	s.start(0)
	s.client(0, "")
	check.Must(t, s.running[0].Stop())
	for _, name := range []string{"etcd-origin.json", "member", "proxy", "etcd-origin.json"} {
		keepOnly(t, s.dirs[0], name)
		s.start(0)
		s.expectExit(s.running[0], "its data is gone")
	}
}

// All disks are lost, and one member gets a copy of member/ back that lacks the data, as those of 0.3.0 do.
func TestFenceWithoutDataJoinsNoEmptyMajority(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := newStandIns(t, 3)
	_, err := Open(t.Context(), Config{Dir: s.dirs[2]})
	check.Must(t, err)
	keepOnly(t, s.dirs[2], "member")
	s.listAll("new")
	s.start(0, 1)
	s.client(0, "")
	for _, state := range []string{"new", "existing"} {
		s.listAll(state)
		s.start(2)
		s.expectExit(s.running[2], "its data is gone")
	}
	keepOnly(t, s.dirs[2], "")
	s.start(2)
	s.client(2, "")
}

// The test is not parallel, because a process that another test starts shares the locks for a moment.
func TestHandBackKeepsToItsOwnLog(t *testing.T) {
	long.Test(t)
	s := newStandIns(t, 1)
	dir, clone := s.dirs[0], t.TempDir()
	walDir, other := t.TempDir(), t.TempDir()
	run := func(dir, walDir string) error {
		_, err := HandBack(t.Context(), Handback{Dir: dir, WALDir: walDir})
		return err
	}
	s.flags = []string{"--wal-dir", walDir}
	s.start(0)
	s.client(0, "")
	check.Must(t, s.running[0].Stop(), os.CopyFS(clone, os.DirFS(dir)))
	expectError(t, run(clone, ""), "may be a copy")
	check.Must(t, run(dir, ""), run(dir, walDir))
	expectError(t, run(dir, other), "log to "+walDir)
	_, err := Open(t.Context(), Config{Dir: dir, WALDir: other})
	expectError(t, err, "log to "+walDir)
	expectError(t, run(clone, walDir), walDir+" has a log")
	expectError(t, (node.Recovery{Dir: dir}).Run(t.Context()), "was handed back")
	expectError(t, node.Inspect(io.Discard, dir, node.Inspection{}), "was handed back")

	logs, err := walFiles(walDir)
	check.Must(t, err)
	removeEtcdFiles(t, clone)
	log, err := os.OpenFile(logs[0], os.O_RDWR, 0)
	check.Must(t, err)
	defer log.Close()
	const setOpenFileLock = 37 // F_OFD_SETLK, as in etcd
	check.Must(t, syscall.FcntlFlock(log.Fd(), setOpenFileLock, &syscall.Flock_t{Type: syscall.F_WRLCK}))
	expectError(t, run(clone, walDir), "a running etcd uses the log in "+walDir)
	check.Must(t, run(clone, other), os.Remove(logs[0]))
	expectError(t, run(dir, ""), walDir+" has no log")
}
