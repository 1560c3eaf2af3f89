package etcdfile

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"io"
	"os"

	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/kv"
)

// Disk is the place of a scratch file.
type Disk struct {
	Dir string
	// Available returns how many more bytes may be written there.
	Available func() int64
}

func (d Disk) check(need int64) error {
	if have := d.Available(); have < need {
		return kv.Errorf(kv.CodeDiskFull, "a snapshot for etcd needs about %d MiB more on this node's disk, which can spare %d MiB; "+
			"free space, use another node, or use sett snapshot save, which needs none", need>>20+1, max(have, 0)>>20)
	}
	return nil
}

// scratch is an encrypted file without a name.
type scratch struct {
	disk   Disk
	file   *os.File
	cipher cipher.Block
	size   int64
}

func openScratch(disk Disk) (*scratch, error) {
	var key [32]byte
	_, _ = rand.Read(key[:]) // never fails
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	file, err := files.Unnamed(disk.Dir)
	if err != nil {
		return nil, fmt.Errorf("create a scratch file: %w", err)
	}
	return &scratch{disk: disk, file: file, cipher: block}, nil
}

// section is a part of a scratch file. It has a key stream of its own, which begins at its offset.
type section struct{ at, size int64 }

func (s *scratch) keyStream(at int64) cipher.Stream {
	var counter [aes.BlockSize]byte
	binary.BigEndian.PutUint64(counter[:], uint64(at))
	return cipher.NewCTR(s.cipher, counter[:])
}

// add appends a section of at most size bytes, with the bytes that write gives.
func (s *scratch) add(size int, write func(*encrypter)) (section, error) {
	if err := s.disk.check(int64(size)); err != nil {
		return section{}, err
	}
	e := encrypter{file: s.file, stream: s.keyStream(s.size), buf: make([]byte, 0, min(size, bufferBytes))}
	write(&e)
	if e.flush(); e.err != nil {
		return section{}, fmt.Errorf("write a scratch file: %w", e.err)
	}
	s.size += e.written
	return section{s.size - e.written, e.written}, nil
}

func (s *scratch) read(part section) io.Reader {
	return cipher.StreamReader{S: s.keyStream(part.at), R: io.NewSectionReader(s.file, part.at, part.size)}
}

// encrypter writes a section. It keeps its first error.
type encrypter struct {
	file    *os.File
	stream  cipher.Stream
	buf     []byte
	written int64
	err     error
}

func (e *encrypter) write(p []byte) {
	for len(p) > 0 {
		n := min(len(p), cap(e.buf)-len(e.buf))
		if e.buf, p = append(e.buf, p[:n]...), p[n:]; len(e.buf) == cap(e.buf) {
			e.flush()
		}
	}
}

func (e *encrypter) flush() {
	if e.err == nil {
		e.stream.XORKeyStream(e.buf, e.buf)
		_, e.err = e.file.Write(e.buf)
	}
	e.written, e.buf = e.written+int64(len(e.buf)), e.buf[:0]
}
