//go:build unix

package target

import (
	"io/fs"
	"os"
	"syscall"

	"github.com/settkv/sett/internal/files"
)

// group returns the group that shares the target. A target is shared if its group may create and delete all files.
func (t directory) group() (gid int, shared bool) {
	info, err := os.Stat(string(t))
	if err != nil {
		return 0, false
	}
	_, gid = files.Owner(info)
	return gid, info.Mode()&(fs.ModeSticky|0o070) == 0o070
}

// makeDir creates a directory in the target. If the target is shared, so is the directory, even if it exists.
func (t directory) makeDir(name string) error {
	mode := fs.FileMode(0o700)
	if _, shared := t.group(); shared {
		mode = 0o770
	}
	made := os.Mkdir(t.path(name), mode)
	f, err := os.OpenFile(t.path(name), os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err == nil {
		defer f.Close()
		t.share(f)
	}
	return made
}

// share lets the group of a shared target read a file, or write to a directory, whatever the umask is.
//
// It ignores errors, because some file systems have no modes, and a private backup is better than none. A node that
// lacks a permission reports that.
func (t directory) share(f *os.File) {
	gid, shared := t.group()
	info, err := f.Stat()
	if !shared || err != nil {
		return
	}
	if _, group := files.Owner(info); group != gid {
		err = f.Chown(-1, gid)
	}
	mode := info.Mode() | 0o040
	if info.IsDir() {
		mode |= 0o070
	}
	if err == nil && mode != info.Mode() {
		_ = f.Chmod(mode)
	}
}
