package raftstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync/atomic"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/files"
)

// stableStore implements raft.StableStore. It stores Raft's term and vote.
//
// The values are stored twice, because a server that forgets one of them could vote twice in a term, and Badger can lose
// them without an error: it truncates the unreadable end of its log. Each write goes first to the votes file and then
// to Badger. So after any crash the file is at least as new as Badger. A value that only the file has was written and
// perhaps acknowledged. A value that only Badger has shows that the file is not the newest one.
// One copy would not do. Comparing the term with the log misses a vote in a term without entries, and refusing every
// truncation refuses a torn last write.
type stableStore struct {
	db   *database
	path string // of the votes file
	log  *slog.Logger

	// current is the content of stable storage in both places. Written under db.writeMu.
	current atomic.Pointer[votes]
}

// Set stores val under key and returns nil once both copies are on stable storage. Every error is final.
func (s *stableStore) Set(key, val []byte) error {
	s.db.writeMu.Lock()
	defer s.db.writeMu.Unlock()
	next := s.current.Load().with(key, val)
	content := next.encode()
	if err := s.db.write("set", func(in inner) error {
		if err := files.Replace(s.path, content); err != nil {
			return err
		}
		if s.db.seams.fileWritten != nil {
			if err := s.db.seams.fileWritten(); err != nil {
				return err
			}
		}
		return in.Set(key, val)
	}); err != nil {
		return err
	}
	s.current.Store(&next)
	return nil
}

// Get returns a copy of the value of key, or ErrNotFound. It reads memory only.
func (s *stableStore) Get(key []byte) ([]byte, error) {
	if err := s.db.Usable(); err != nil {
		return nil, err
	}
	val, ok := s.current.Load().values[string(key)]
	if !ok {
		return nil, ErrNotFound
	}
	return slices.Clone(val), nil
}

// SetUint64 stores val as eight bytes, big endian, as Set does.
func (s *stableStore) SetUint64(key []byte, val uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, val))
}

// GetUint64 returns the number under key, or ErrNotFound. It returns ErrCorrupt for a value that doesn't have eight
// bytes, where raft-badger would panic.
func (s *stableStore) GetUint64(key []byte) (uint64, error) {
	val, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	if len(val) != 8 {
		return 0, fmt.Errorf("%w: stable number %q has %d bytes", ErrCorrupt, key, len(val))
	}
	return binary.BigEndian.Uint64(val), nil
}

// open opens the database, compares it with the file and makes both equal. The file wins, because it is never older: open
// writes missing values into Badger again, and all values if Badger's files are corrupt. An error matches ErrCorrupt if
// votes may be lost. Without an intact file, there is no way to tell which ones.
func (s *stableStore) open() error {
	// An interrupted write leaves a temporary file.
	if err := os.Remove(s.path + files.TempSuffix); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("votes: %w", err)
	}
	file, err := readVotes(s.path)
	found := err == nil
	if !found && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("votes: %w", err)
	}
	var inBadger stableScan
	err = s.db.recover(func(db *badger.DB) (err error) {
		inBadger, err = scanStable(db)
		return err
	})
	if errors.Is(err, ErrCorrupt) && found {
		s.log.Warn("the database of raft's term and vote is corrupt; rebuilding it from the votes file",
			slog.String("database", s.db.opt.Dir), slog.Any("error", err))
		inBadger = stableScan{}
		err = s.db.discard()
	}
	if err != nil {
		return err
	}
	// Without a file and without values, the node never voted as far as this package knows.
	if !found && (len(inBadger.values) > 0 || inBadger.unreadable > 0) {
		return fmt.Errorf("%w: %s is missing and %s holds values, which may be older than the last vote", ErrCorrupt, s.path, s.db.opt.Dir)
	}
	if err := inBadger.newerThan(file); err != nil {
		return fmt.Errorf("%w: %s is older than the database: %w", ErrCorrupt, s.path, err)
	}
	if err := s.db.open(); err != nil {
		return err
	}
	if err := s.repair(file, inBadger); err != nil {
		return err
	}
	s.current.Store(&file)
	return nil
}

// repair writes into Badger the values of the file that it lacks or that differ.
func (s *stableStore) repair(file votes, has stableScan) error {
	s.db.writeMu.Lock()
	defer s.db.writeMu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(file.values)) {
		val := file.values[key]
		if old, ok := has.values[key]; ok && bytes.Equal(old, val) {
			continue
		}
		s.log.Warn("raft's term or vote is missing or stale in the database; restoring it from the votes file",
			slog.String("key", key), slog.Uint64("sequence", file.seq))
		if err := s.db.write("repair", func(in inner) error { return in.Set([]byte(key), val) }); err != nil {
			return err
		}
	}
	return nil
}

// stablePrefix is the first byte of raft-badger's keys of stable values.
const stablePrefix = 0x01

// stableScan is the content of Badger.
type stableScan struct {
	values     map[string][]byte
	unreadable int
}

func scanStable(db *badger.DB) (stableScan, error) {
	s := stableScan{values: make(map[string][]byte)}
	err := db.View(func(txn *badger.Txn) error {
		it := txn.NewIterator(badger.IteratorOptions{Prefix: []byte{stablePrefix}})
		defer it.Close()
		for it.Rewind(); it.Valid(); it.Next() {
			val, err := it.Item().ValueCopy(nil)
			if err != nil {
				s.unreadable++ // a long value whose record in the value log is corrupt
				continue
			}
			s.values[string(it.Item().Key()[1:])] = val
		}
		return nil
	})
	return s, err
}

// newerThan returns an error if Badger is newer than the file, which no crash can cause. Badger is newer if it has a key
// that the file lacks, or a higher term, because terms only grow. There is one exception: undoing an interrupted
// bootstrap sets the term from 1 back to 0, and a crash can interrupt that as well. No server votes in term 1 before the
// bootstrap is complete.
func (s stableScan) newerThan(file votes) error {
	for _, key := range slices.Sorted(maps.Keys(s.values)) {
		val, ok := file.values[key]
		if !ok {
			return fmt.Errorf("the file lacks %q", key)
		}
		if key != "CurrentTerm" && key != "LastVoteTerm" || len(val) != 8 || len(s.values[key]) != 8 {
			continue
		}
		inFile, inBadger := binary.BigEndian.Uint64(val), binary.BigEndian.Uint64(s.values[key])
		undone := key == "CurrentTerm" && inFile == 0 && inBadger == 1
		if inBadger > inFile && !undone {
			return fmt.Errorf("%q is %d in the file and %d in the database", key, inFile, inBadger)
		}
	}
	return nil
}
