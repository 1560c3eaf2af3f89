package files

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Span is a part of a file.
type Span struct{ Offset, Bytes int64 }

// CopySparse creates the file to with the length of the file from, and copies the given spans, or everything if there are none.
// The other parts, and long runs of zeros, become holes that take no space. It does not sync the copy.
func CopySparse(from, to string, spans ...Span) (err error) {
	src, err := os.Open(from)
	if err != nil {
		return err
	}
	defer src.Close()
	info, err := src.Stat()
	if err != nil {
		return err
	}
	dst, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dst.Close()) }()
	if len(spans) == 0 {
		spans = []Span{{Bytes: info.Size()}}
	}
	const pieceBytes = 64 << 10
	buf, zeros := make([]byte, pieceBytes), make([]byte, pieceBytes)
	for _, s := range spans {
		for at, end := s.Offset, s.Offset+min(s.Bytes, info.Size()-s.Offset); at < end; at += pieceBytes {
			piece := buf[:min(pieceBytes, end-at)]
			if _, err := io.ReadFull(io.NewSectionReader(src, at, end-at), piece); err != nil {
				return err
			}
			if bytes.Equal(piece, zeros[:len(piece)]) {
				continue
			}
			if _, err := dst.WriteAt(piece, at); err != nil {
				return err
			}
		}
	}
	return dst.Truncate(info.Size())
}

// CopyTree copies the files below the directory from into the existing directory to, with CopySparse. It follows links, and
// leaves out what ReadDir leaves out.
func CopyTree(from, to string) error {
	entries, err := ReadDir(from)
	if err != nil {
		return err
	}
	for _, e := range entries {
		src, dst := filepath.Join(from, e.Name()), filepath.Join(to, e.Name())
		var info fs.FileInfo
		switch info, err = os.Stat(src); {
		case err != nil:
		case info.IsDir():
			if err = os.Mkdir(dst, 0o700); err == nil {
				err = CopyTree(src, dst)
			}
		case info.Mode().IsRegular():
			err = CopySparse(src, dst)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
