package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/recovery"
	"github.com/settkv/sett/internal/storage/tree"
)

// Inspect prints the content of a store that is not open, also after a crash: both copies of the stable values and the bounds of the
// log. If describe is not nil, Inspect prints every entry too, with describe's text for the data of a command. It changes
// nothing in the directory. keys are the encryption keys of Config.
func Inspect(w io.Writer, dir string, keys [][]byte, describe func(data []byte) string) error {
	cfg := Config{Dir: dir, EncryptionKeys: keys}.withDefaults()
	file, err := readVotes(filepath.Join(dir, votesName))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("votes: %w", err)
	}
	printStable(w, fmt.Sprintf("votes, written %d times", file.seq), file.values)
	if err := inspect(cfg.stableOptions(), keys, func(_ inner, db *badger.DB) error {
		s, err := scanStable(db)
		printStable(w, "votes in the database", s.values)
		if file.values == nil && len(s.values) > 0 {
			return fmt.Errorf("%w: %s is missing", ErrCorrupt, filepath.Join(dir, votesName))
		}
		return err
	}); err != nil {
		if file.values == nil || !errors.Is(err, ErrCorrupt) && !dbdir.Missing(err) {
			return err
		}
		fmt.Fprintf(w, "votes in the database: %v; a start restores them from the file\n", err)
	}
	return inspect(cfg.logOptions(), keys, func(in inner, db *badger.DB) error {
		s, err := scanLog(db)
		fmt.Fprintf(w, "raft log: entries %d to %d\n", s.first, s.last)
		if err != nil || describe == nil || s.last == 0 {
			return err
		}
		for i := s.first; i <= s.last; i++ {
			var l raft.Log
			if err := in.GetLog(i, &l); err != nil {
				return readError(i, err)
			}
			var text string
			switch l.Type {
			case raft.LogCommand:
				text = describe(l.Data)
			case raft.LogConfiguration:
				text = describeServers(raft.DecodeConfiguration(l.Data).Servers)
			}
			if _, err := fmt.Fprintf(w, "entry %d term %d %v %s\n", l.Index, l.Term, l.Type, text); err != nil {
				return err
			}
		}
		return nil
	})
}

// PeekedLog is the log of a store that is not open. It can't be written.
type PeekedLog struct {
	logs        raft.LogStore
	first, last uint64
}

// PeekLog calls fn with the log in dir, as Inspect reads it.
func PeekLog(dir string, keys [][]byte, fn func(PeekedLog) error) error {
	cfg := Config{Dir: dir, EncryptionKeys: keys}.withDefaults()
	return inspect(cfg.logOptions(), keys, func(in inner, db *badger.DB) error {
		s, err := scanLog(db)
		if err != nil {
			return err
		}
		return fn(PeekedLog{in, s.first, s.last})
	})
}

// Logs returns the entries.
func (p PeekedLog) Logs() raft.LogStore { return p.logs }

// Bounds returns the first and the last index, 0 if the log is empty.
func (p PeekedLog) Bounds() (first, last uint64) { return p.first, p.last }

// Term returns the term of an entry.
func (p PeekedLog) Term(index uint64) (uint64, error) {
	var l raft.Log
	if err := p.logs.GetLog(index, &l); errors.Is(err, raft.ErrLogNotFound) {
		return 0, err
	} else if err != nil {
		return 0, readError(index, err)
	}
	return l.Term, nil
}

func inspect(opt badger.Options, keys [][]byte, fn func(inner, *badger.DB) error) (err error) {
	if err := dbdir.CheckTables(opt.Dir, dbdir.WasCleanClose(opt.Dir)); err != nil {
		return err
	}
	defer dbdir.CatchPanic(&err)
	var in inner
	var db *badger.DB
	if err := recovery.OpenReadOnly(opt, keys, func(opt badger.Options) (err error) {
		in, db, err = openInner(opt)
		return err
	}); err != nil {
		return err
	}
	defer in.Close()
	var lsm tree.Tree
	lsm.Attach(db)
	return lsm.Verified([]byte{entryPrefix}, []byte{0xff}, func() error { return fn(in, db) })
}

func describeServers(servers []raft.Server) string {
	names := make([]string, len(servers))
	for i, s := range servers {
		names[i] = fmt.Sprintf("%s at %s", s.ID, s.Address)
		if s.Suffrage != raft.Voter {
			names[i] += " without a vote"
		}
	}
	return "servers " + strings.Join(names, ", ")
}

func printStable(w io.Writer, name string, values map[string][]byte) {
	fmt.Fprint(w, name, ":")
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if v := values[key]; len(v) == 8 {
			fmt.Fprintf(w, " %s=%d", key, binary.BigEndian.Uint64(v))
		} else {
			fmt.Fprintf(w, " %s=%q", key, v)
		}
	}
	fmt.Fprintln(w)
}
