//go:build unix

package files

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
)

// Sync makes a file durable, or the names in a directory. On macOS it also flushes the drive's cache (F_FULLFSYNC).
func Sync(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// SameVolume reports whether two files are on the same file system.
func SameVolume(a, b fs.FileInfo) bool {
	statA, okA := a.Sys().(*syscall.Stat_t)
	statB, okB := b.Sys().(*syscall.Stat_t)
	return okA && okB && statA.Dev == statB.Dev
}

// Owner returns the ids of a file's user and group.
func Owner(info fs.FileInfo) (user, group int) {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return int(st.Uid), int(st.Gid)
	}
	return -1, -1
}

// OpenLimit returns how many files this process may have open.
func OpenLimit() (uint64, error) {
	var limit syscall.Rlimit
	err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit)
	return limit.Cur, err
}

// usedBytes returns the disk space of a file. A value log may be longer than its content.
func usedBytes(info fs.FileInfo) int64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return min(info.Size(), st.Blocks*512)
	}
	return info.Size()
}

// tryLock locks f until it is closed. It fails if another open file has the lock.
func tryLock(f *os.File) error { return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) }

// isOwn reports whether path exists and belongs to the user of this process. It follows no link.
func isOwn(path string) bool {
	var st syscall.Stat_t
	err := syscall.Lstat(path, &st)
	return err == nil && int(st.Uid) == os.Geteuid()
}
