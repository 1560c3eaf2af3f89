package badgerkit

import (
	"os"

	"github.com/dgraph-io/badger/v2/pb"
	"golang.org/x/sys/unix"
)

// readParts tells the kernel that f is read at random offsets, so that it does not read ahead.
func readParts(f *os.File) {
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM) // only slower without
}

// readSoon tells the kernel to begin reading blocks, which follow each other in f.
func readSoon(f *os.File, blocks []*pb.BlockOffset) {
	from, last := int64(blocks[0].Offset), blocks[len(blocks)-1]
	_ = unix.Fadvise(int(f.Fd()), from, int64(last.Offset)+int64(last.Len)-from, unix.FADV_WILLNEED) // only slower without
}

// forget tells the kernel to drop f from the page cache.
func forget(f *os.File) {
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // only slower without
}
