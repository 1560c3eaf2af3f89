package table

import (
	"bytes"
	"errors"
	"math"
	"slices"
	"sync/atomic"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/pb"
	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/badgerhook"
	"github.com/settkv/sett/internal/storage/dbdir"
)

// Verify verifies the index and, with whole, all blocks. Otherwise it verifies the first and the last
// block, and those with Badger's own keys.
func (t *File) Verify(whole bool) error {
	index, err := t.index()
	if err != nil {
		return err
	}
	if whole {
		return t.check(index.Offsets...)
	}
	return t.check(blocksOfOpen(index.Offsets)...)
}

// blocksOfOpen returns the blocks of a table that Badger reads when it opens the database, in order.
func blocksOfOpen(blocks []*pb.BlockOffset) []*pb.BlockOffset {
	own := blocksOf(blocks, []byte(badgerhook.OwnPrefix), []byte(badgerhook.OwnPrefix+"\xff"))
	return slices.Compact(slices.Concat(blocks[:1], own, blocks[len(blocks)-1:]))
}

// SpansOfOpen returns the parts of the table that an open of its database reads: some blocks, and the index at its end.
func (t *File) SpansOfOpen() (spans []files.Span, err error) {
	index, err := t.index()
	if err != nil {
		return nil, err
	}
	for _, b := range blocksOfOpen(index.Offsets) {
		spans = append(spans, files.Span{Offset: int64(b.Offset), Bytes: int64(b.Len)})
	}
	spans[len(spans)-1].Bytes = math.MaxInt64
	return spans, nil
}

// Head returns the newest value of badgerhook.HeadKey in the table. Its version is 0 if there is none.
func (t *File) Head() (head badgerhook.ValuePointer, version uint64, err error) {
	f, err := t.open()
	if err != nil {
		return head, 0, err
	}
	defer f.Close()
	index, err := t.index()
	if err != nil {
		return head, 0, err
	}
	buf, key := newBuffer(), []byte(badgerhook.HeadKey)
	defer buf.release()
	for _, place := range blocksOf(index.Offsets, key, key) {
		b, err := t.readBlock(f, place, buf)
		if err != nil {
			return head, 0, err
		}
		if i := b.search(&buf.key, y.KeyWithTs(key, math.MaxUint64)); i < b.count() {
			if at := b.key(nil, i); bytes.Equal(y.ParseKey(at), key) {
				head, err = badgerhook.DecodePointer(b.value(i).Value)
				return head, y.ParseTs(at), err
			}
		}
	}
	return head, 0, nil
}

// Scrub compares the tables of an open database with their checksums, step by step. It finds corrupt blocks
// that nobody reads, while other nodes still have the data. A Scrub covers the tables that exist at the
// first call of Next. It must not be used concurrently.
type Scrub struct {
	opt    badger.Options
	begun  bool
	left   []*File
	blocks []*pb.BlockOffset // remaining blocks of the first table; nil until its index is read
	read   atomic.Int64
}

// NewScrub returns a Scrub for the database that was opened with opt.
func NewScrub(opt badger.Options) *Scrub { return &Scrub{opt: opt} }

// Next verifies about size bytes of blocks and returns the number of bytes read, or 0 when all blocks are verified.
// Corruption is an error that matches ErrCorrupt; the next Recover then verifies all tables.
func (s *Scrub) Next(size int) (read int, err error) {
	if !s.begun {
		tables, err := Named(s.opt)
		if err != nil {
			return 0, err
		}
		for _, t := range tables {
			t.read = &s.read
			s.left = append(s.left, t)
		}
		s.begun = true
	}
	s.read.Store(0)
	for len(s.left) > 0 && s.read.Load() < int64(size) {
		if err := s.step(); err != nil {
			// A table that the manifest no longer names has been removed by Badger, so the error is not corruption.
			named, nerr := Named(s.opt)
			if nerr != nil {
				return 0, nerr
			}
			if named[s.left[0].ID] != nil {
				if errors.Is(err, dbdir.ErrCorrupt) {
					dbdir.ScheduleVerify(s.opt.Dir)
				}
				return 0, err
			}
			s.blocks = nil
		}
		if len(s.blocks) == 0 {
			s.left, s.blocks = s.left[1:], nil
		}
	}
	return int(s.read.Load()), nil
}

// step verifies the index of the first table, or a few of its blocks if the index is already read.
func (s *Scrub) step() error {
	if s.blocks == nil {
		index, err := s.left[0].index()
		if err == nil {
			s.blocks = index.Offsets
		}
		return err
	}
	n := min(len(s.blocks), aheadBlocks)
	if err := s.left[0].check(s.blocks[:n]...); err != nil {
		return err
	}
	s.blocks = s.blocks[n:]
	return nil
}
