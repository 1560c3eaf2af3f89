package files

import (
	"errors"
	"io/fs"
	"os"
)

// Sync makes a file durable. It does nothing for a directory, because Windows can't sync one.
func Sync(path string) error {
	if info, err := os.Stat(path); err != nil || info.IsDir() {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0) // Windows syncs only files that are open for writing
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// SameVolume reports false, because a FileInfo of Windows does not name its volume.
func SameVolume(_, _ fs.FileInfo) bool { return false }

// Owner returns -1 for both ids, as os.Geteuid and os.Getegid do here.
func Owner(fs.FileInfo) (user, group int) { return -1, -1 }

// OpenLimit returns errors.ErrUnsupported.
func OpenLimit() (uint64, error) { return 0, errors.ErrUnsupported }

func usedBytes(info fs.FileInfo) int64 { return info.Size() }

func tryLock(*os.File) error { return errors.ErrUnsupported }

func isOwn(string) bool { return false }
