package dbdir

import (
	"io/fs"
	"os"

	"github.com/settkv/sett/internal/base/files"
)

// DropCached asks the kernel to drop the files below dir from the page cache, so that the next read goes to the disk.
// It ignores errors, and does nothing on systems other than Linux.
func DropCached(dir string) {
	_ = files.Walk(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			if f, err := os.Open(path); err == nil {
				AdviseDontNeed(f)
				_ = f.Close()
			}
		}
		return nil
	})
}
