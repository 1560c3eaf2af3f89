//go:build unix

package target

import (
	"io/fs"
	"os"
	"syscall"
	"testing"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/test/check"
)

func TestGroupThatMayWriteTheTargetSharesItsFiles(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o077))
	for mode, want := range map[fs.FileMode]struct{ dir, file fs.FileMode }{
		fs.ModeSetgid | 0o770: {0o770, 0o640},
		0o777:                 {0o770, 0o640},
		0o755:                 {0o700, 0o600},
		fs.ModeSticky | 0o777: {0o700, 0o600},
	} {
		dir := directory(t.TempDir())
		_ = os.Chown(string(dir), -1, 61000) // only root can; others test with their own group
		check.Must(t, os.Mkdir(dir.path("old"), 0o700))
		check.Must(t, os.Chmod(string(dir), mode))
		check.Must(t, dir.Put(t.Context(), "old/new/x", text("x")))
		gid, shared := dir.group()
		for name, perm := range map[string]fs.FileMode{"old": want.dir, "old/new": want.dir, "old/new/x": want.file} {
			info, err := os.Stat(dir.path(name))
			check.Must(t, err)
			if _, group := files.Owner(info); info.Mode().Perm() != perm || shared && group != gid {
				t.Errorf("in %v, %s has %v and group %d; want %v, %d", mode, name, info.Mode(), group, perm, gid)
			}
		}
	}
}
