package etcdfile

import (
	"io"
	"sort"

	"github.com/settkv/sett/kv"
)

// Spool keeps a snapshot that etcd sends in a scratch file.
type Spool struct {
	scratch *scratch
	parts   []section
}

// NewSpool returns an empty Spool, which the caller must close.
func NewSpool(disk Disk) (*Spool, error) {
	s, err := openScratch(disk)
	return &Spool{scratch: s}, err
}

// Close frees the space.
func (s *Spool) Close() { _ = s.scratch.file.Close() } // its content is of no use any more

// Append appends a part. It fails unless the disk can also spare the bytes that remain after it.
func (s *Spool) Append(part []byte, remaining uint64) error {
	disk := s.scratch.disk
	if need, have := remaining+uint64(len(part)), uint64(max(disk.Available(), 0)); have < need {
		return kv.Errorf(kv.CodeDiskFull, "etcd's snapshot needs %d MiB more in %s, which can spare %d MiB",
			need>>20+1, disk.Dir, have>>20)
	}
	added, err := s.scratch.add(len(part), func(e *encrypter) { e.write(part) })
	if err == nil {
		s.parts = append(s.parts, added)
	}
	return err
}

// ReadAt implements [io.ReaderAt].
func (s *Spool) ReadAt(p []byte, at int64) (int, error) {
	if at < 0 || at >= s.scratch.size {
		return 0, io.EOF
	}
	first := sort.Search(len(s.parts), func(i int) bool { return s.parts[i].at > at }) - 1
	var parts []io.Reader
	for i := first; i < len(s.parts) && s.parts[i].at <= at+int64(len(p)); i++ {
		parts = append(parts, s.scratch.read(s.parts[i]))
	}
	r := io.MultiReader(parts...)
	if _, err := io.CopyN(io.Discard, r, at-s.parts[first].at); err != nil {
		return 0, err
	}
	return io.ReadFull(r, p)
}
