package scratch

import (
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/settkv/sett/internal/files"
)

// pieceBytes bounds the memory of a Write.
const pieceBytes = 256 << 10

// File is an encrypted temporary file without a name. Any goroutine may call ReadAt and Close at any time. Write and
// Size must not be called concurrently.
type File struct {
	dir       string
	file      *os.File
	block     cipher.Block
	size      int64
	encrypted []byte
}

// Open creates an empty File in dir. "" means TMPDIR, and the errors then say how to choose another directory. The
// caller must close the File.
func Open(dir string) (*File, error) {
	block, err := aes.NewCipher(NewKey())
	if err != nil {
		return nil, err
	}
	f := &File{dir: dir, block: block}
	f.file, err = files.Unnamed(cmp.Or(dir, os.TempDir()))
	if err != nil {
		return nil, f.explain("create", err)
	}
	return f, nil
}

// NewKey returns a random key for AES-256.
func NewKey() []byte {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // it never fails
	return key
}

// Write appends p. It has no buffer, so ReadAt sees p at once.
func (f *File) Write(p []byte) (written int, err error) {
	stream := f.streamAt(f.size)
	for piece := range slices.Chunk(p, pieceBytes) {
		f.encrypted = slices.Grow(f.encrypted[:0], len(piece))[:len(piece)]
		stream.XORKeyStream(f.encrypted, piece)
		n, err := f.file.Write(f.encrypted)
		f.size += int64(n)
		written += n
		if err != nil {
			return written, f.explain("write", err)
		}
	}
	return written, nil
}

// ReadAt implements [io.ReaderAt].
func (f *File) ReadAt(p []byte, offset int64) (int, error) {
	n, err := f.file.ReadAt(p, offset)
	if n > 0 {
		f.streamAt(offset).XORKeyStream(p[:n], p[:n])
	}
	return n, err
}

// Size returns the number of bytes that were written.
func (f *File) Size() int64 { return f.size }

// Close frees the disk space, and makes later reads and writes fail. It is idempotent.
func (f *File) Close() error {
	err := f.file.Close()
	if errors.Is(err, os.ErrClosed) {
		return nil
	}
	return err
}

// streamAt returns the key stream from offset on. No part of it is used twice, because a File only grows.
func (f *File) streamAt(offset int64) cipher.Stream {
	var counter, skipped [aes.BlockSize]byte
	binary.BigEndian.PutUint64(counter[8:], uint64(offset/aes.BlockSize))
	stream := cipher.NewCTR(f.block, counter[:])
	stream.XORKeyStream(skipped[:], skipped[:offset%aes.BlockSize])
	return stream
}

func (f *File) explain(verb string, err error) error {
	if f.dir == "" {
		return fmt.Errorf("%s a temporary file: %w; set TMPDIR to a writable directory with free space", verb, err)
	}
	return fmt.Errorf("%s a temporary file: %w", verb, err)
}
