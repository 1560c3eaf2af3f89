package badger

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"io"
	"os"

	"github.com/klauspost/compress/zstd"

	"github.com/settkv/sett/internal/transfer/badger/badgerfile"
)

const (
	// maxDetectBytes bounds the compressed bytes that Detect reads for the first plain ones.
	maxDetectBytes = 1 << 20
	// maxWindowBytes is the limit of the zstd program too.
	maxWindowBytes = 128 << 20
)

// Detect reports whether r has a backup of Badger, which may be compressed. Read from whole afterwards, in place of r.
func Detect(r io.Reader) (whole io.Reader, found bool) {
	if file := regularFile(r); file != nil {
		return r, hasBackup(file)
	}
	head := &recorder{r: r}
	found = hasBackup(head)
	head.replay = true
	return head, found
}

func hasBackup(r io.Reader) bool {
	plain, _, err := decompress(io.LimitReader(r, maxDetectBytes))
	return err == nil && badgerfile.Begins(bufio.NewReader(plain))
}

// recorder keeps the bytes that it reads, and returns them again once replay is set. It repeats the first error of r,
// because a terminal reports the end of its input only once.
type recorder struct {
	r      io.Reader
	head   bytes.Buffer
	replay bool
	err    error
}

func (r *recorder) Read(p []byte) (n int, _ error) {
	if r.replay && r.head.Len() > 0 {
		return r.head.Read(p)
	}
	if r.err == nil {
		n, r.err = r.r.Read(p)
	}
	if !r.replay {
		r.head.Write(p[:n])
	}
	return n, r.err
}

// regularFile returns the unread part of r, or nil if r is no regular file.
func regularFile(r io.Reader) *io.SectionReader {
	f, ok := r.(*os.File)
	if !ok {
		return nil
	}
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}
	offset, err := f.Seek(0, io.SeekCurrent)
	if err != nil {
		return nil
	}
	return io.NewSectionReader(f, offset, info.Size()-offset)
}

// decompress returns the content of r, which is plain, gzip or zstd. Neither decoder needs a Close.
func decompress(r io.Reader) (plain io.Reader, compressed bool, err error) {
	in := bufio.NewReader(&recorder{r: r, replay: true}) // Peek discards errors
	if badgerfile.Begins(in) {                           // a frame's length may equal a magic number
		return in, false, nil
	}
	head, _ := in.Peek(min(in.Buffered(), zstd.HeaderMaxSize))
	switch {
	case bytes.HasPrefix(head, []byte("\x1f\x8b\x08")):
		plain, err = gzip.NewReader(in)
	case new(zstd.Header).Decode(head) == nil:
		plain, err = zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindowBytes))
	default:
		return in, false, nil
	}
	return plain, true, err
}
