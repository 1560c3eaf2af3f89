package badger

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"os"
	"slices"

	"github.com/settkv/sett/internal/base/files"
)

// spool is a temporary file without a name. It is encrypted with a key that only this process has, because its content
// may come from an encrypted database.
type spool struct {
	file   *os.File
	block  cipher.Block
	size   int64
	sealed []byte
}

func openSpool() (*spool, error) {
	key := make([]byte, aes.BlockSize)
	_, _ = rand.Read(key) // it never fails
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	file, err := files.Unnamed(os.TempDir())
	return &spool{file: file, block: block}, spoolError(err)
}

// Write appends p.
func (s *spool) Write(p []byte) (int, error) {
	s.sealed = slices.Grow(s.sealed[:0], len(p))[:len(p)]
	s.streamAt(s.size).XORKeyStream(s.sealed, p)
	n, err := s.file.Write(s.sealed)
	s.size += int64(n)
	return n, spoolError(err)
}

func (s *spool) ReadAt(p []byte, offset int64) (int, error) {
	n, err := s.file.ReadAt(p, offset)
	s.streamAt(offset).XORKeyStream(p[:n], p[:n])
	return n, err
}

// streamAt returns the key stream from offset on.
func (s *spool) streamAt(offset int64) cipher.Stream {
	var counter, skipped [aes.BlockSize]byte
	binary.BigEndian.PutUint64(counter[8:], uint64(offset/aes.BlockSize))
	stream := cipher.NewCTR(s.block, counter[:])
	stream.XORKeyStream(skipped[:], skipped[:offset%aes.BlockSize])
	return stream
}

func spoolError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("copy the data to a temporary file: %w; set TMPDIR to a directory with space for it, "+
		"or name an uncompressed backup file", err)
}
