package format

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"io"

	"github.com/klauspost/compress/zstd"
)

const (
	// maxDetectBytes bounds the compressed bytes that Detect reads for the first plain ones.
	maxDetectBytes = 1 << 20
	// maxWindowBytes is the limit of the zstd program too.
	maxWindowBytes = 128 << 20
)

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

// Detect returns which of the four formats r has, or Unknown. Read from whole afterwards, in place of r.
func Detect(r io.Reader) (k Kind, whole io.Reader) {
	head := &recorder{r: r}
	defer func() { head.replay = true }()
	in := bufio.NewReader(io.LimitReader(head, maxDetectBytes))
	k = Of(in)
	if k == Gzip || k == Zstd {
		if plain, _, err := Decompress(in); err == nil && Of(bufio.NewReader(plain)) == Badger {
			return Badger, head
		}
	}
	switch k {
	case Age, Zstd: // the wrappings of Sett's own backups
		return Sett, head
	case Gzip, UTF16:
		return Unknown, head
	default:
		return k, head
	}
}

// OfBytes is Of for the first bytes of some data.
func OfBytes(head []byte) Kind { return Of(bufio.NewReaderSize(bytes.NewReader(head), 256)) }

// Decompress returns the content of r, which is plain, gzip or zstd. Neither decoder needs a Close.
func Decompress(r io.Reader) (plain io.Reader, compressed bool, err error) {
	in := bufio.NewReader(&recorder{r: r, replay: true}) // Peek discards errors
	switch Of(in) {
	case Gzip:
		plain, err = gzip.NewReader(in)
	case Zstd:
		plain, err = zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindowBytes))
	default:
		return in, false, nil
	}
	return plain, true, err
}
