package dbdir

import (
	"os"

	"golang.org/x/sys/unix"
)

// AdviseRandom tells the kernel that f is read at random offsets, so that it does not read ahead.
func AdviseRandom(f *os.File) {
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM) // only slower without
}

// AdviseWillNeed tells the kernel to begin reading size bytes of f from an offset on.
func AdviseWillNeed(f *os.File, from, size int64) {
	_ = unix.Fadvise(int(f.Fd()), from, size, unix.FADV_WILLNEED) // only slower without
}

// AdviseDontNeed tells the kernel to drop f from the page cache.
func AdviseDontNeed(f *os.File) {
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // only slower without
}
