package badgerkit

import (
	"os"

	"github.com/dgraph-io/badger/v2/pb"
	"golang.org/x/sys/unix"
)

// adviseRandom tells the kernel that f is read at random offsets, so that it does not read ahead.
func adviseRandom(f *os.File) {
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM) // only slower without
}

// adviseWillNeed tells the kernel to begin reading blocks, which follow each other in f.
func adviseWillNeed(f *os.File, blocks []*pb.BlockOffset) {
	from, last := int64(blocks[0].Offset), blocks[len(blocks)-1]
	_ = unix.Fadvise(int(f.Fd()), from, int64(last.Offset)+int64(last.Len)-from, unix.FADV_WILLNEED) // only slower without
}

// adviseDontNeed tells the kernel to drop f from the page cache.
func adviseDontNeed(f *os.File) {
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // only slower without
}
