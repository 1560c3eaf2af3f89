package badgerkit

import (
	"errors"
	"io/fs"
	"os"

	"github.com/settkv/sett/internal/base/files"
)

// ErrNoSpace is matched by errors that report too little free disk space to open a database or to write to it.
//
// Invariant (space for compaction): a compaction on a full disk stops the node, and only compactions free space.
var ErrNoSpace = errors.New("too little free disk space")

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
