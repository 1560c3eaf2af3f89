package snapshot

import (
	"errors"
	"fmt"
	"io"
	"syscall"
	"time"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/framing"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/table"
	"github.com/settkv/sett/kv"
)

// The size of a stream says little about that of its tables, which are compressed: 300 MiB may take 45. So an install
// estimates nothing. It writes until the free space reaches its reserve, and then deletes its files. The next
// streams are only measured, so that the node can tell whether they would fit in place of its old data.

const (
	// After an install has run out of space, the next one begins after retryPause, or once the disk has gained or the
	// stream has lost retryBytes. The leader sends at once, and would keep the disk nearly full.
	retryPause = time.Minute
	retryBytes = 8 << 20
	// otherFilesBytes covers the files of a new node besides its tables.
	otherFilesBytes = 16 << 20
)

// failedInstall describes the last install, if it has failed.
type failedInstall struct {
	err         error
	at          time.Time
	index, size uint64 // of its snapshot
	free        uint64 // after its files were deleted
	needBytes   uint64 // see install.needBytes
	measured    bool   // a stream was rejected since
}

// InstallFailure returns the error of the last install, and the index of its snapshot. The error is nil while a later
// install can be expected to succeed, and after it has. needBytes is the free space with which an empty store could
// install that snapshot, or 0 if it was not measured.
func (s *Store) InstallFailure() (index, needBytes uint64, err error) {
	if f := s.failedInstall.Load(); f != nil {
		return f.index, f.needBytes, f.err
	}
	return 0, 0, nil
}

// reserveSpace sets the reserve of the install. It fails if the disk has less, or has just been too small.
func (in *install) reserveSpace() error {
	s, e := in.store, in.store.cfg.Engine
	old, err := files.DirBytes(s.generation().dir)
	if err != nil {
		return fmt.Errorf("measure the current database: %w", err)
	}
	// The switch frees the old generation, so the install may borrow that much from MinFreeBytes. But the databases
	// stop at a third of it, and so does the process if Switch can't close the old one.
	in.reserve = max(e.MinFreeBytes-min(old, e.MinFreeBytes/2), e.CloseBytes())
	free, _ := s.cfg.freeBytes(s.cfg.Dir) // checkSpace reports the error
	f := s.failedInstall.Load()
	switch {
	case f == nil:
	case !errors.Is(f.err, kv.ErrDiskFull) || free >= f.free+retryBytes || in.header.Size+retryBytes <= f.size:
		s.failedInstall.Store(nil)
	case f.free >= in.reserve && (!f.measured || time.Since(f.at) < retryPause):
		return f.err
	}
	return in.checkSpace()
}

// checkSpace returns an error if less than the reserve is free.
func (in *install) checkSpace() error {
	free, err := in.store.cfg.freeBytes(in.store.cfg.Dir)
	if err != nil {
		return fmt.Errorf("determine free disk space: %w", err)
	}
	if free < in.reserve {
		return dbdir.ErrNoSpace
	}
	return nil
}

func lacksSpace(err error) bool {
	return errors.Is(err, dbdir.ErrNoSpace) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, kv.ErrDiskFull)
}

// measure reads a rejected stream, which raft would read to its end anyway. It sets needBytes if the stream is intact.
func (in *install) measure(d *decoder) {
	e := in.store.cfg.Engine
	tables := table.NewSizer(e.Compression)
	var stored []byte
	for {
		r, err := d.next()
		if errors.Is(err, io.EOF) {
			break
		}
		stored = framing.AppendStored(stored[:0], r.Key, r.Value)
		if err != nil || tables.Add(r.Key, stored) != nil {
			return
		}
	}
	// One per cent covers the blocks of the file system.
	in.needBytes = tables.Bytes() + tables.Bytes()/100 + otherFilesBytes + max(e.MinFreeBytes, e.CloseBytes())
}

// recordFailure returns err with its remedy, and keeps it for InstallFailure. The install's files must be deleted.
func (in *install) recordFailure(err error) error {
	s, h := in.store, in.header
	if last := s.failedInstall.Load(); last != nil && errors.Is(err, last.err) {
		next := *last
		next.index, next.needBytes = h.Label.Index, in.needBytes
		next.measured = true
		s.failedInstall.Store(&next)
		return err
	}
	free, _ := s.cfg.freeBytes(s.cfg.Dir) // after an error, any space counts as gained
	if lacksSpace(err) {
		err = kv.Errorf(kv.CodeDiskFull, "the disk has too little free space: of %d MiB, %d must stay free, and the "+
			"snapshot needs more than the rest; add disk space", free>>20, in.reserve>>20)
	}
	s.failedInstall.Store(&failedInstall{
		err: err, at: time.Now(), index: h.Label.Index, size: h.Size, free: free, needBytes: in.needBytes,
	})
	return err
}
