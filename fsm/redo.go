package fsm

import (
	"fmt"
	"slices"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/internal/storage/engine"
)

// markReplayable lets a commit bypass the engine's write-ahead log. Below feature level 4, an older version may open
// the store after a crash, and would not know that it has to redo commits.
// Trims and checkpoints are not in the log. A crash loses them with the state that counts them, so they are repeated.
func (f *FSM) markReplayable(w *engine.Writer) {
	if f.cfg.OnlyLog && f.state.Level >= feature.OneLog {
		w.Replayable(engine.LogEntry{Index: f.state.Index, Term: f.state.Term})
	}
}

// Missing returns the first and the last entry that this server had applied before a crash, and that Open could not
// apply again, because the log lacks some of them. ok is false if there are none.
func (f *FSM) Missing() (first, last uint64, ok bool) {
	last = f.store.Engine().Reached().Index
	applied, _ := f.Applied()
	return applied + 1, last, applied < last
}

// redo applies the entries whose commits a crash has lost, as far as the log has them.
//
// Invariant (a kill takes nothing back): no reader sees an older state than before the kill. Raft would deliver these
// entries only with a quorum. Until then the node would go by old members and tokens, and could not tell that its
// log or its leader has lost entries.
func (f *FSM) redo() error {
	log, ok := f.cfg.Log.(EntryLog)
	if !ok {
		return nil
	}
	reached := f.store.Engine().Reached()
	first, last := log.Bounds()
	end := min(reached.Index, last)
	if end <= f.state.Whole() || first > f.state.Whole()+1 {
		return nil
	}
	// The entry at end is committed if it is of the same leader as the reached one. Then so are all before it.
	if term, err := log.Term(end); err != nil || term != reached.Term {
		return err
	}
	// The entries between the label and the data matter only for the staged chunks, so read them only for a chunk.
	f.delivered = f.state.Whole()
	if err := f.deliverUpTo(log, end, isChunk); err != nil {
		return err
	}
	if label, _ := f.store.Label(); f.state.Whole() < end && first <= label.Index+1 {
		if err := f.rewind(); err != nil {
			return err
		}
		if err := f.deliverUpTo(log, end, nil); err != nil {
			return err
		}
	}
	// The last entries may have changed nothing but the position.
	if err := f.commitState(); err != nil {
		return err
	}
	return f.rewind()
}

// deliverUpTo applies the log up to the entry end. If stop is not nil, it ends before an entry for which stop is true.
func (f *FSM) deliverUpTo(log EntryLog, end uint64, stop func(Log) bool) error {
	for {
		logs, err := readEntries(log, f.delivered+1, end, replayEntries)
		if err != nil || len(logs) == 0 || stop != nil && slices.ContainsFunc(logs, stop) {
			return err
		}
		if err := f.applyLocked(logs, make([][]Result, len(logs))); err != nil {
			return fmt.Errorf("from entry %d: %w", logs[0].Index, err)
		}
	}
}

func isChunk(l Log) bool {
	en, err := command.DecodeEntry(l.Data)
	return !l.Configuration && err == nil && en.Kind == command.EntryChunk
}
