package badgerkit

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"github.com/settkv/sett/internal/files"
)

// ErrNoSpace is matched by errors that report too little free disk space to open a database or to write to it.
//
// Invariant (space for compaction): a compaction on a full disk deletes data.
var ErrNoSpace = errors.New("too little free disk space")

// FreeBytes returns how many bytes an unprivileged user can still write to the file system of dir. dir must exist.
func FreeBytes(dir string) (uint64, error) {
	var st unix.Statfs_t
	err := unix.Statfs(dir, &st)
	for errors.Is(err, unix.EINTR) {
		err = unix.Statfs(dir, &st)
	}
	if err != nil {
		return 0, fmt.Errorf("free space of %s: %w", dir, err)
	}
	return st.Bavail * uint64(st.Bsize), nil
}

// DropCached asks the kernel to drop the files below dir from the page cache, so that the next read goes to the disk.
// It ignores errors, and does nothing on systems other than Linux.
func DropCached(dir string) {
	_ = files.Walk(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			if f, err := os.Open(path); err == nil {
				adviseDontNeed(f)
				_ = f.Close()
			}
		}
		return nil
	})
}
