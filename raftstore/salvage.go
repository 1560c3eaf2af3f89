package raftstore

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/storage/recovery"
)

// Salvaged has the intact entries of a log that Badger can't open. Its zero value is an empty log.
//
// An entry counts if it matches its checksum, in a table or in the value log, and no newer record replaces or deletes
// it. But that newer record may be the corrupt one. For example, the leader of term 3 replaces entry 10 of term 2 and
// appends entry 11. If the disk loses the replacement, the old entry 10 seems to precede entry 11, as it never did. So
// the term may rise from one entry to the next only if everything between them is readable. Two entries of one term
// always belong together (Raft paper, section 5.3).
type Salvaged struct {
	records map[uint64]recovery.Record
}

// SalvagedEntry is an entry of a Salvaged log. One that is neither a command nor a configuration is only for Raft itself.
type SalvagedEntry struct {
	Index, Term            uint64
	Command, Configuration bool
	Data                   []byte

	run int
}

// Salvage finds the entries from the index first on in the database in dir. keys are its encryption keys.
func Salvage(dir string, keys [][]byte, first uint64) (Salvaged, error) {
	s := Salvaged{records: map[uint64]recovery.Record{}}
	err := recovery.Salvage(dir, keys, func(key []byte, r recovery.Record) {
		if len(key) != 9 || key[0] != entryPrefix {
			return
		}
		if index := binary.BigEndian.Uint64(key[1:]); index >= first && r.Version > s.records[index].Version {
			s.records[index] = r
		}
	})
	maps.DeleteFunc(s.records, func(_ uint64, r recovery.Record) bool { return r.Deleted })
	return s, err
}

// Indexes returns the indexes of all entries that are known to exist, in ascending order.
func (s Salvaged) Indexes() []uint64 { return slices.Sorted(maps.Keys(s.records)) }

// Entry returns the entry at index. ok is false if it is not readable.
func (s Salvaged) Entry(index uint64) (_ SalvagedEntry, ok bool, _ error) {
	r := s.records[index]
	if r.Value == nil {
		return SalvagedEntry{}, false, nil
	}
	var l raft.Log
	stored, err := r.Value()
	if err != nil {
		return SalvagedEntry{}, false, fmt.Errorf("read entry %d: %w", index, err)
	}
	ok = decodeEntry(stored, &l) == nil && l.Index == index
	return SalvagedEntry{
		Index: index, Term: l.Term, Data: l.Data, run: r.Run,
		Command: l.Type == raft.LogCommand, Configuration: l.Type == raft.LogConfiguration,
	}, ok, nil
}

// Around returns the longest sequence of entries that contains or continues the committed entry with this index and
// term. first is above last if there is none.
func (s Salvaged) Around(index, term uint64) (first, last uint64, _ error) {
	start, ok, err := s.Entry(index)
	if err != nil || ok && start.Term != term {
		return index + 1, index, err
	}
	first, last = index+1, index
	for e := start; ok; {
		first = e.Index
		later := e
		e, ok, err = s.Entry(first - 1)
		if err != nil {
			return 0, 0, err
		}
		ok = ok && later.follows(e)
	}
	for before := start; ; last++ {
		e, ok, err := s.Entry(last + 1)
		if !ok || e.Term < term || last > index && !e.follows(before) { // no record has replaced the committed entry
			return first, last, err
		}
		before = e
	}
}

func (e SalvagedEntry) follows(before SalvagedEntry) bool {
	return e.Term == before.Term || e.Term > before.Term && e.run == before.run
}
