package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/klauspost/compress/zstd"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/internal/framing"
	"github.com/settkv/sett/internal/manifest"
)

const bufferBytes = 64 << 10

// Unwrap returns the content of r, decrypted and decompressed as needed. r may hold several files, each plain or
// compressed. They may also be encrypted, but only an encrypted file can follow an encrypted one, because age does not
// mark the end of a file. secret may be nil if r is not encrypted. The caller must close the result; that does not
// close r.
func Unwrap(r io.Reader, secret *Secret) (io.ReadCloser, error) {
	return UnwrapManifests(r, secret, nil)
}

// UnwrapManifests is like [Unwrap], for this module. Unless found is nil, it calls found with the manifest of each scheduled backup,
// before it returns the first byte of that backup.
func UnwrapManifests(r io.Reader, secret *Secret, found func(*manifest.Manifest)) (io.ReadCloser, error) {
	return (&unwrapper{secret: secret, found: found}).open(r)
}

// UnwrapSummary is like [Unwrap] without a secret, for this module. It adds each manifest to s. Unlike
// [UnwrapManifests], it needs constant memory, and accepts a manifest that it can't parse.
func UnwrapSummary(r io.Reader, s *manifest.Summary) (io.ReadCloser, error) {
	return (&unwrapper{summary: s}).open(r)
}

func (u *unwrapper) open(r io.Reader) (io.ReadCloser, error) {
	u.in = bufio.NewReaderSize(&source{r: r}, bufferBytes)
	if u.err = u.next(); u.err != nil && u.err != io.EOF { //nolint:errorlint // next returns it bare
		return nil, u.err
	}
	return io.NopCloser(u), nil
}

// source repeats the first error of r, because Peek discards errors. It also wraps the io.ErrUnexpectedEOF of a broken
// connection. Between two frames, the decompressor treats the unwrapped error as the end of the data.
type source struct {
	r   io.Reader
	err error
}

func (s *source) Read(p []byte) (n int, _ error) {
	if s.err == nil {
		if n, s.err = s.r.Read(p); errors.Is(s.err, io.ErrUnexpectedEOF) {
			s.err = fmt.Errorf("the stream was interrupted: %w", s.err)
		}
	}
	return n, s.err
}

// unwrapper reads the content of one file after another.
type unwrapper struct {
	in        *bufio.Reader
	secret    *Secret
	found     func(*manifest.Manifest)
	summary   *manifest.Summary
	decrypted bool // in is the content of an encrypted file
	decoder   *zstd.Decoder
	file      io.Reader
	err       error
}

func (u *unwrapper) Read(p []byte) (n int, _ error) {
	for n == 0 && u.err == nil && len(p) > 0 {
		if n, u.err = u.file.Read(p); u.err == io.EOF { //nolint:errorlint // io.Reader returns it bare
			u.err = nil
			if n == 0 {
				u.err = u.next()
			}
		}
	}
	return n, u.err
}

// next opens the next file, or returns io.EOF.
func (u *unwrapper) next() error {
	head, err := u.in.Peek(len(format.AgeMagic))
	// The decompressor ignores up to three bytes after its data, so backups with a line end there have always opened.
	if len(head) == 0 || u.decoder != nil && len(head) < len(format.ZstdMagic) && len(bytes.TrimSpace(head)) == 0 {
		return err
	}
	switch {
	case string(head) == format.AgeMagic && !u.decrypted:
		plain, err := u.secret.decrypt(&section{r: u.in, next: ageParts()})
		if err != nil {
			return err
		}
		inner := &unwrapper{in: bufio.NewReaderSize(&source{r: plain}, bufferBytes), found: u.found, decrypted: true}
		inner.err = inner.next()
		u.file = inner
	case bytes.HasPrefix(head, []byte(manifest.Magic)):
		return u.readManifest()
	case format.IsZstd(head):
		if u.decoder == nil { // it starts no goroutine, and so needs no Close
			u.decoder, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
				zstd.WithDecoderMaxWindow(maxWindowBytes))
			if err != nil {
				return fmt.Errorf("decompress backup: %w", err)
			}
		}
		u.file = u.decoder
		return u.decoder.Reset(&section{r: u.in, next: zstdParts()})
	default:
		var e framing.Extent
		u.file = &section{r: u.in, next: func(r *bufio.Reader) int64 { return e.Next(r, &framed) }}
	}
	return nil
}

// readManifest reads or skips a manifest, which is a file without content. A backup must follow it.
func (u *unwrapper) readManifest() (err error) {
	var m *manifest.Manifest
	if u.found == nil {
		err = cmp.Or(u.summary, new(manifest.Summary)).Add(u.in)
	} else if m, err = manifest.Read(u.in); err == nil {
		err = cmp.Or(m.ReadAuthors(u.in), m.ReadSource(u.in))
		u.found(m)
	}
	if err == nil {
		_, err = u.in.Peek(len(format.ZstdMagic))
	}
	if u.file = new(bytes.Reader); errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// measure returns the length of the part of a file that begins at the position of r, or 0 at the end of the file.
type measure func(r *bufio.Reader) int64

// section reads one file from r, and no byte beyond it.
type section struct {
	r    *bufio.Reader
	next measure
	left int64 // of the current part
}

func (s *section) Read(p []byte) (int, error) {
	if s.left == 0 {
		if s.left = s.next(s.r); s.left == 0 {
			return 0, io.EOF
		}
	}
	n, err := s.r.Read(p[:min(int64(len(p)), s.left)])
	s.left -= int64(n)
	return n, err
}

// zstdParts measures consecutive zstd frames by their headers and those of their blocks. If a header is malformed or
// truncated, the part is all the rest, and the decoder reports the error.
func zstdParts() measure {
	const blockHeaderBytes, checksumBytes, repeatedByte = 3, 4, 1
	var frame zstd.Header
	inFrame := false
	return func(r *bufio.Reader) int64 {
		if !inFrame {
			head, _ := r.Peek(zstd.HeaderMaxSize) // a read reports the error again
			if !format.IsZstd(head) || bytes.HasPrefix(head, []byte(manifest.Magic)) {
				return 0
			}
			if frame.Decode(head) != nil {
				return math.MaxInt64
			}
			inFrame = !frame.Skippable
			return int64(frame.HeaderSize) + int64(frame.SkippableSize)
		}
		b, err := r.Peek(blockHeaderBytes)
		if err != nil {
			return math.MaxInt64
		}
		header := int64(b[0]) | int64(b[1])<<8 | int64(b[2])<<16
		last, kind, size := header&1 == 1, header>>1&3, header>>3
		if kind == repeatedByte {
			size = 1
		}
		inFrame = !last
		if last && frame.HasCheckSum {
			size += checksumBytes
		}
		return blockHeaderBytes + size
	}
}

// ageParts measures an encrypted file, which ends where the next one begins. The chance that ciphertext contains the
// magic bytes is negligible.
func ageParts() measure {
	started := false
	return func(r *bufio.Reader) int64 {
		if !started {
			started = true
			return int64(len(format.AgeMagic))
		}
		if _, err := r.Peek(len(format.AgeMagic)); err != nil {
			return math.MaxInt64
		}
		b, _ := r.Peek(r.Buffered())
		if i := bytes.Index(b, []byte(format.AgeMagic)); i >= 0 {
			return int64(i)
		}
		return int64(len(b) - len(format.AgeMagic) + 1)
	}
}
