//go:build unix

package dbdir

import (
	"errors"
	"fmt"
	"math"
	"os"

	"golang.org/x/sys/unix"
)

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

// ContentEnd returns the end of the last block of f that was ever written. The file may be longer (see
// LogFileBytes of supervisor.DatabaseConfig). If the file system can't tell, the result is beyond the end of the file.
func ContentEnd(f *os.File) (end int64) {
	for {
		data, err := f.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) { // nothing but a hole follows
			return end
		}
		if err == nil {
			end, err = f.Seek(data, unix.SEEK_HOLE)
		}
		if err != nil {
			return math.MaxInt64 / 2
		}
	}
}
