package table

import (
	"errors"
	"sync/atomic"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/pb"

	"github.com/settkv/sett/internal/storage/dbdir"
)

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
