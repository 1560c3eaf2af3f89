package recovery

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/pb"
	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/badgerhook"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/table"
)

const (
	// maxVersion is more transactions than a database commits. A wrongly decrypted key has a higher version, although
	// its checksum, which is that of the encrypted bytes, matches.
	maxVersion = 1 << 40
	// maxLogBytes is more than a value log of the Raft store has.
	maxLogBytes = 1 << 30
	// pageBytes is the part of a file that one I/O error costs.
	pageBytes = 4 << 10
)

// Record is a version of a key that matches its checksum.
type Record struct {
	Version uint64
	Deleted bool
	// Run is equal for two records if everything between them in their file was readable.
	Run int
	// Value returns the value. It is nil if the record only points into a value log.
	Value func() ([]byte, error)
}

// Salvage calls visit with the intact records of the value logs, and then of the tables, of a corrupt database that is
// not compressed. It needs no manifest, and changes nothing. keys are as for ReadOnly. The key is valid only during the
// call. Missing, corrupt and dbdir.Unreadable parts are skipped.
func Salvage(dir string, keys [][]byte, visit func(key []byte, r Record)) error {
	s := &salvage{visit: visit}
	master, err := dbdir.MasterKey(dir, keys)
	if err == nil {
		s.keys, err = dbdir.DataKeys(badger.Options{Dir: dir, EncryptionKey: master}, badger.Manifest{})
	}
	if fatal(err) {
		return err
	}
	entries, err := files.ReadDir(dir)
	for _, kind := range []struct {
		ext  string
		read func(path string) error
	}{{".vlog", s.readLog}, {".sst", s.readTable}} {
		for _, e := range entries {
			if filepath.Ext(e.Name()) == kind.ext && !fatal(err) {
				s.run++
				err = kind.read(filepath.Join(dir, e.Name()))
			}
		}
	}
	if fatal(err) {
		return err
	}
	return nil
}

// fatal reports whether err ends a Salvage, as a missing permission does.
func fatal(err error) bool {
	return err != nil && !dbdir.Missing(err) && !errors.Is(err, dbdir.ErrCorrupt) && !dbdir.Unreadable(err)
}

type salvage struct {
	keys  map[uint64]*pb.DataKey
	run   int
	visit func([]byte, Record)
}

func (s *salvage) found(key []byte, meta byte, value func() ([]byte, error)) {
	if len(key) > stampBytes && y.ParseTs(key) < maxVersion {
		deleted := meta&badgerhook.DeletedBit != 0
		s.visit(y.ParseKey(key), Record{Version: y.ParseTs(key), Deleted: deleted, Run: s.run, Value: value})
	}
}

func (s *salvage) readTable(path string) error {
	return table.Salvage(path, s.keys, func(key []byte, v y.ValueStruct) {
		if v.Meta&badgerhook.PointerBit != 0 {
			s.found(key, v.Meta, nil)
			return
		}
		value := slices.Clone(v.Value)
		s.found(key, v.Meta, func() ([]byte, error) { return value, nil })
	}, func() { s.run++ })
}

func (s *salvage) readLog(path string) error {
	b, err := readPages(path)
	if err != nil || len(b) < dbdir.LogHeaderBytes {
		return err
	}
	c, _ := newLogCipher(b, s.keys) // after an error the file is plain with a corrupt header, or maxVersion rejects it
	end := len(bytes.TrimRight(b, "\x00"))
	for at := dbdir.LogHeaderBytes; at < end; {
		e := c.readEntry(b, at)
		if e.state != entryWhole {
			s.run++
			at = c.resume(b, at, end)
			continue
		}
		s.found(c.decrypt(b[at+e.keyStart:at+e.keyEnd], at), e.flags, c.valueAt(path, at, e.size))
		at += e.size
	}
	return nil
}

// resume returns the offset of the next entry after the corrupt one at bad, or end, where the content of b ends.
//
// If the lengths of the corrupt entry are lost, resume has to search. A client's value can contain bytes that look like
// entries. Those end with the value, so only entries that continue to the end of the file count.
func (c *logCipher) resume(b []byte, bad, end int) int {
	if e := c.readEntry(b, bad); e.state == entryBadChecksum && c.readEntry(b, bad+e.size).state == entryWhole {
		return bad + e.size
	}
	for at, work := bad+1, 0; at < end && work < searchBytes; at++ {
		for start := at; likelyEntry(b[at:]); {
			e := c.readEntry(b, at)
			if e.state == entryBadChecksum {
				work += e.size
			}
			if e.state != entryWhole {
				break
			}
			at += e.size
			if at >= end {
				return start
			}
		}
	}
	return end
}

// valueAt returns a function that reads and verifies the value of an entry again, so that it need not stay in memory.
func (c *logCipher) valueAt(path string, at, size int) func() ([]byte, error) {
	return func() ([]byte, error) {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		b := make([]byte, size)
		if _, err := f.ReadAt(b, int64(at)); err != nil {
			return nil, err
		}
		e := c.readEntry(b, 0)
		if e.state != entryWhole {
			return nil, fmt.Errorf("two reads of %s at offset %d differ: check the disk", path, at)
		}
		return c.decrypt(b[e.keyStart:size-crc32.Size], at)[e.keyEnd-e.keyStart:], nil
	}
}

// readPages returns the content of a value log, with zeros for the pages that the disk can't read.
func readPages(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	b := make([]byte, min(info.Size(), dbdir.ContentEnd(f)+missingTailBytes, maxLogBytes))
	for at := 0; at < len(b); at += pageBytes {
		if _, err := f.ReadAt(b[at:min(at+pageBytes, len(b))], int64(at)); fatal(err) {
			return nil, err
		}
	}
	return b, nil
}
