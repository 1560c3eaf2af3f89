package node

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/raftstore"
	"github.com/settkv/sett/snapshot"
)

// salvage continues the data of a stopped node with the intact entries of a Raft log that no start can use.
//
// For example, the snapshot ends at entry 100, the data at 150 and the log at 200, and the entries 120 and 180 are
// corrupt. The state machine gets 121 to 150, which only bring back the chunks of big commands, and applies 151 to 179.
// The entries after 180 are given up too, because their results may depend on it.
type salvage struct {
	n     *Node
	fault error // why no start can use the log
	log   raftstore.Salvaged

	first, last uint64 // the entries for the state machine
	term        uint64 // of the entry last
	known       uint64 // the newest entry that the node is known to have had
	reached     uint64 // the newest entry that it is known to have applied
	votedTerm   uint64 // 0 if the votes are lost
	removed     bool   // the node is not a member at the entry last
	warned      string // by an interrupted recovery
}

// planSalvage chooses the entries. It changes nothing.
func (n *Node) planSalvage(fault error) (_ *salvage, err error) {
	own, _ := n.fsm.Record(n.identity.ServerID)
	s := &salvage{n: n, fault: fault, removed: own.Removed, reached: n.store.Engine().Reached().Index}
	s.warned, _, err = n.dir.marker(recoveryName)
	if err != nil {
		return nil, err
	}
	votes, _ := raftstore.PeekVotes(n.dir.path(raftName)) // after an error, there are no values
	if term := votes[termKey]; len(term) == 8 {
		s.votedTerm = binary.BigEndian.Uint64(term)
	}
	label, _ := n.store.Label()
	if owner := string(votes[ownerKey]); s.warned == "" && (owner == "" || owner == n.identity.ServerID) {
		s.log, err = raftstore.Salvage(n.dir.path(raftName, logName), n.keys, label.Index)
	}
	if err == nil {
		err = s.choose(label.Index)
	}
	if err != nil {
		return nil, fmt.Errorf("read the Raft log: %w", err)
	}
	s.known = slices.Max(append(s.log.Indexes(), s.reached))
	if info := n.fsm.Info(); info.ClusterID == "" && s.last == info.Applied { // an empty store verifies too
		return nil, errors.Join(fault, lost("the data store is empty"))
	}
	return s, nil
}

// choose sets first and last. snapshotIndex is the last entry of the snapshot.
func (s *salvage) choose(snapshotIndex uint64) error {
	info := s.n.fsm.Info()
	first, last, err := s.log.Around(s.n.fsm.Applied())
	s.first = max(first, snapshotIndex+1)
	s.last, s.term = info.Applied, info.Term
	if err != nil || s.first > info.Applied+1 { // the data has only a part of an unreadable entry
		return err
	}
	begun := map[uint64]bool{}
	for i := s.first; i <= last; i++ {
		e, _, err := s.log.Entry(i)
		if err != nil {
			return err
		}
		// The state machine would drop a command that lacks a chunk, and go on without it.
		incomplete := false
		if c, err := command.DecodeEntry(e.Data); e.Command && err == nil && c.Kind == command.EntryChunk {
			begun[c.ChunkID] = begun[c.ChunkID] || c.ChunkSeq == 0
			incomplete = c.ChunkLast && !begun[c.ChunkID] && s.first > snapshotIndex+1
		}
		switch {
		case i <= info.Applied:
			continue
		case incomplete:
			return nil
		case e.Configuration:
			servers, err := snapshot.Label{Configuration: e.Data}.Servers()
			if err != nil {
				return err
			}
			s.removed = !slices.ContainsFunc(servers, func(o roster.Server) bool { return o.ID == s.n.identity.ServerID })
		}
		s.last, s.term = i, e.Term
	}
	return nil
}

// apply gives the chosen entries to the state machine.
func (s *salvage) apply(ctx context.Context) error {
	for i := s.first; i <= s.last; i++ {
		e, _, err := s.log.Entry(i)
		if e.Command || e.Configuration {
			s.n.fsm.ApplyBatch([]fsm.Log{{Index: i, Term: e.Term, Configuration: e.Configuration, Data: e.Data}})
			err = s.n.fsm.WaitApplied(ctx, i) // returns the failure of the state machine
		}
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

// warning says what a recovery keeps and gives up. Call it after apply.
func (s *salvage) warning() string {
	if s.warned != "" {
		return s.warned
	}
	loss := "No later entry is known, but a lost end of the log leaves no trace after a power cut or on a follower."
	if s.known > s.last {
		loss = fmt.Sprintf("It gives up the entries %d to %d, whose writes may have been acknowledged.", s.last+1, s.known)
	}
	if s.reached > s.last {
		loss = fmt.Sprintf("It gives up the entries %d to %d. The writes of those up to %d were acknowledged: another "+
			"node, a backup or the original of a copy may have them.", s.last+1, s.known, s.reached)
	}
	info := s.n.fsm.Info()
	return fmt.Sprintf("the Raft log can't be used as it is: %s. A recovery keeps all writes up to entry %d: %d keys "+
		"at revision %d. %s The remaining files of the log are kept in a directory %sTIME",
		strings.TrimPrefix(s.fault.Error(), errLost.Error()+": "), s.last, info.Keys, info.Revision, loss, lostPrefix)
}

// printEntries prints the intact entries, and marks those that a recovery gives up.
func (s *salvage) printEntries(w io.Writer) error {
	for _, i := range s.log.Indexes() {
		e, ok, err := s.log.Entry(i)
		if err != nil {
			return err
		}
		fate := "kept"
		if i > s.last {
			fate = "given up"
		}
		if ok && e.Command {
			fmt.Fprintf(w, "%s: entry %d term %d %s\n", fate, i, e.Term, command.DescribeEntry(e.Data))
		}
	}
	return nil
}
