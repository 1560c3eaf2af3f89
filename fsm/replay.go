package fsm

import "fmt"

// replayEntries is the number of log entries that replayLocked holds in memory.
const replayEntries = 16

// replayLocked reads the entries between the newest label and the data's position from the log, and delivers them to the
// state machine. It rebuilds the staged chunks and the configuration, and completes an entry that a crash has
// interrupted. All these entries are committed, because the data contains their effects.
//
// Invariant (no commit before a quorum): a server can send a snapshot as soon as it has started. Raft delivers these entries
// only after the next commit, and that commit may need the follower that waits for the snapshot.
func (f *FSM) replayLocked() error {
	log, ok := f.cfg.Log.(EntryLog)
	if !ok {
		return nil
	}
	for end := f.state.Index; f.delivered < end; {
		logs, err := readEntries(log, f.delivered+1, end, replayEntries)
		if err != nil {
			return fmt.Errorf("replay the log: %w", err)
		}
		if len(logs) == 0 {
			return fmt.Errorf("replay the log: entry %d is applied, but is no command and no configuration", end)
		}
		if err := f.applyLocked(logs, make([][]Result, len(logs))); err != nil {
			f.fatal(err)
			return err
		}
		f.replayed = f.delivered
	}
	return nil
}

// skipReplayed reports whether replayLocked has delivered the entry that Raft delivers now.
func (f *FSM) skipReplayed(index uint64) bool {
	skip := index <= f.replayed
	if index >= f.replayed {
		f.replayed = 0
	}
	return skip
}
