package fsm

import (
	"fmt"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/cost"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

const (
	// maxResponseBytes bounds the memory of one delivery's results. The result that exceeds it is still kept; later big
	// ones are dropped.
	maxResponseBytes = 64 << 20
	// fewOps is the largest number of operations whose results are kept beyond maxResponseBytes, if they contain no
	// items. They take hardly more memory than an error.
	fewOps = 10
)

// Log is the part of a Raft log entry that the state machine needs.
type Log struct {
	Index, Term uint64
	// Configuration reports whether Data is an encoded Raft configuration.
	Configuration bool
	Data          []byte
}

// ApplyBatch applies committed entries in order. For an entry of commands it returns one Result per command. A chunk
// returns none until its command is complete. Results are empty unless this process proposed the entry. When ApplyBatch
// returns, readers see the changes, and the changes survive the death of the process.
// If it returned before the commit, every result, read and snapshot would have to wait for that separately.
func (f *FSM) ApplyBatch(logs []Log) [][]Result {
	out := make([][]Result, len(logs))
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cfg.Phase("apply", true)
	defer f.cfg.Phase("apply", false)
	start := time.Now()
	err := f.err()
	if err == nil {
		if err = f.applyLocked(logs, out); err != nil {
			f.fatal(err)
		}
	}
	if err != nil {
		for i := range out {
			out[i] = []Result{{Err: kv.Unknown(err, "the leader's data store failed before the write was acknowledged")}}
		}
	}
	took := time.Since(start)
	for _, results := range out {
		for i := range results {
			results[i].Took = took
		}
	}
	return out
}

func (f *FSM) applyLocked(logs []Log, out [][]Result) error {
	b, err := f.newBatch()
	if err != nil {
		return err
	}
	defer b.close()
	f.responseBytes = 0
	before := f.state.Rev
	rest := 0
	for _, l := range logs {
		rest += len(l.Data)
	}
	for i, l := range logs {
		b.left, rest = rest, rest-len(l.Data)
		if f.skipReplayed(l.Index) {
			continue
		}
		if l.Index <= f.delivered {
			// Raft does not deliver an entry twice while a process runs, and applying it twice would corrupt the state.
			return fmt.Errorf("entry %d was delivered again after %d", l.Index, f.delivered)
		}
		if l.Configuration {
			f.configuration, f.configurationIndex = l.Data, l.Index
		} else if out[i], err = b.applyEntry(l); err != nil {
			return err
		}
		f.delivered, f.deliveredTerm = l.Index, l.Term
		if l.Index > f.state.Whole() {
			f.state.Position = codec.Position{Index: l.Index, Term: l.Term}
		}
	}
	if err := b.flush(); err != nil {
		return err
	}
	// A recovery without the log continues lostRevisions after the tables. If those lacked the jump of a restore or of
	// an earlier recovery, it would repeat revisions that clients have seen.
	if f.cfg.OnlyLog && f.state.Rev > before+lostRevisions/1000 {
		if err := f.store.Engine().Sync(); err != nil {
			return err
		}
	}
	f.publish()
	return nil
}

// applyEntry applies the commands of one entry. Invariant (applied once): commands that the data store already contains
// are skipped, because Raft delivers entries again after a start.
func (b *batch) applyEntry(l Log) ([]Result, error) {
	f := b.f
	en, err := command.DecodeEntry(l.Data)
	if err != nil {
		return nil, fmt.Errorf("apply entry %d: %w", l.Index, err)
	}
	f.staging.Enter(l.Index, l.Term)
	done := l.Index <= f.state.Whole()
	if !done {
		b.advance(en.Stamp)
	}
	cmds := en.Commands
	b.body.More = nil
	if en.Kind == command.EntryChunk {
		parts, ok := f.staging.Stage(l.Index, &en)
		switch {
		case !ok && en.ChunkLast:
			return []Result{{Err: kv.NotApplied(kv.CodeOverloaded, "parts of the write were dropped before it was complete; try again")}}, nil
		case !ok || !en.ChunkLast:
			return nil, nil
		}
		cmds = make([][]byte, 1)
		cmds[0], b.body.More = command.JoinParts(parts)
	}
	results := make([]Result, len(cmds))
	if done {
		return results, nil
	}
	b.ahead = f.lookAhead(cmds)
	defer func() { b.ahead.stop(); b.ahead = nil }()
	for i, c := range cmds {
		b.left -= len(c)
		b.at = codec.Position{Index: l.Index, Term: l.Term, Sub: uint64(i) + 1}
		if f.state.Done(l.Index, b.at.Sub) {
			continue
		}
		if results[i], err = b.respond(c, en.Origin == f.cfg.Origin); err != nil {
			return nil, fmt.Errorf("apply command %d of entry %d (term %d): %w", b.at.Sub, l.Index, l.Term, err)
		}
		f.state.Position = b.at
		if err := b.commitIfDue(); err != nil {
			return nil, fmt.Errorf("after command %d of entry %d (term %d): %w", b.at.Sub, l.Index, l.Term, err)
		}
	}
	return results, nil
}

// respond applies one command. It returns the result only if wanted is set, which means that a client waits for it.
func (b *batch) respond(cmd []byte, wanted bool) (Result, error) {
	f := b.f
	fits := f.responseBytes < maxResponseBytes
	b.returned = 0
	r, err := b.applyCommand(cmd, wanted && fits)
	switch {
	case err != nil || !wanted:
		return Result{}, err
	case fits:
		f.responseBytes += min(b.returned+heldBytes(&r), maxResponseBytes/4*3) // one result can't use up the limit
	case b.returned > 0 || heldBytes(&r) > fewOps*cost.ResultBytes:
		r = Result{Txn: kv.TxnResult{Revision: f.state.Rev}, Err: kv.Unknown(nil,
			"the write was decided, but its response was dropped because too many big responses were pending; read the keys, or retry the write with its idempotency key")}
	}
	return r, nil
}

// heldBytes estimates the memory that the result takes, without its keys and values.
func heldBytes(r *Result) uint64 {
	n := 0
	for o := range r.Txn.Results {
		n += 1 + cap(o.Items)
		if o.Item != nil || o.Previous != nil || o.Txn != nil {
			n++
		}
	}
	return uint64(n) * cost.ResultBytes
}

func rejected(code kv.Code, format string, args ...any) Result {
	return Result{Err: kv.NotApplied(code, format, args...)}
}
