package files

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// writeBackBytes is the growth of a file after which the disk begins to write it.
const writeBackBytes = 8 << 20

// WritingBack returns a writer of f that lets the disk work while f grows, so that the last sync has little left to do.
// It does not sync, because a mounted bucket may upload the whole file at each sync.
func WritingBack(f *os.File) io.Writer { return &writeBack{f: f} }

type writeBack struct {
	f       *os.File
	waiting int // bytes
}

func (w *writeBack) Write(p []byte) (int, error) {
	n, err := w.f.Write(p)
	if w.waiting += n; w.waiting >= writeBackBytes {
		w.waiting = 0
		_ = unix.SyncFileRange(int(w.f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE) // the last sync reports a failed write
	}
	return n, err
}
