package node

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/settkv/sett/test/long"
)

// A mount point can't be renamed. Without a special case, the node would fail at every start.
func TestReseedWithLogOnItsOwnVolume(t *testing.T) {
	long.Test(t) // mounting needs root
	f := openTestDir(t, filepath.Join(t.TempDir(), "data"))
	old, err := f.identify("n1")
	if err := errors.Join(err, os.Mkdir(f.path(raftName), 0o700)); err != nil {
		t.Fatal(err)
	}
	long.Need(t, "a bind mount", syscall.Mount(t.TempDir(), f.path(raftName), "", syscall.MS_BIND, ""), os.ErrPermission)
	t.Cleanup(func() {
		if err := syscall.Unmount(f.path(raftName), 0); err != nil {
			t.Error(err)
		}
	})
	if err := os.WriteFile(f.path(raftName, "votes"), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	id, err := f.reseed("n1", "cluster")
	if err != nil || id.ServerID == old.ServerID {
		t.Fatalf("%+v: %v", id, err)
	}
	if _, err := os.Stat(f.path(raftName, "votes")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the old votes are still in use: %v", err)
	}
	if kept, err := filepath.Glob(f.path(raftName, lostPrefix+"*", "votes")); err != nil || len(kept) != 1 {
		t.Errorf("the old votes are kept as %v: %v", kept, err)
	}
}
