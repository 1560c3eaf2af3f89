package fsm

import (
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/settkv/sett/kv"
)

const (
	// maxAnswerBytes bounds the memory of one delivery's results. The result that exceeds it is still kept; later big
	// ones are dropped.
	maxAnswerBytes = 64 << 20
	// resultBytes estimates the memory of an item, or of an operation's result, without keys and values.
	resultBytes = 128
	// fewOps is the largest number of operations whose results are kept beyond maxAnswerBytes, if they contain no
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
func (f *FSM) ApplyBatch(logs []Log) [][]Result {
	out := make([][]Result, len(logs))
	f.mu.Lock()
	defer f.mu.Unlock()
	f.phase("apply", true)
	defer f.phase("apply", false)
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
	f.answered = 0
	for i, l := range logs {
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
		if l.Index > f.state.whole() {
			f.state.position = position{index: l.Index, term: l.Term}
		}
	}
	if err := b.flush(); err != nil {
		return err
	}
	f.publish()
	return nil
}

// applyEntry applies the commands of one entry. Invariant (applied once): commands that the data store already contains
// are skipped, because Raft delivers entries again after a start.
func (b *batch) applyEntry(l Log) ([]Result, error) {
	f := b.f
	en, err := decodeEntry(l.Data)
	if err != nil {
		return nil, fmt.Errorf("apply entry %d: %w", l.Index, err)
	}
	f.staging.enter(l.Index, l.Term)
	done := l.Index <= f.state.whole()
	if !done {
		f.state.clock = max(f.state.clock, en.stamp)
		b.dropPins()
		b.dropRestore()
	}
	cmds := en.commands
	b.more = nil
	if en.kind == entryChunk {
		parts, ok := f.staging.stage(l.Index, &en)
		switch {
		case !ok && en.chunkLast:
			return []Result{{Err: kv.NotApplied(kv.CodeOverloaded, "parts of the write were dropped before it was complete; try again")}}, nil
		case !ok || !en.chunkLast:
			return nil, nil
		}
		cmds = make([][]byte, 1)
		cmds[0], b.more = joinParts(parts)
	}
	results := make([]Result, len(cmds))
	if done {
		return results, nil
	}
	for i, c := range cmds {
		b.at = position{l.Index, l.Term, uint64(i) + 1}
		if f.state.done(l.Index, b.at.sub) {
			continue
		}
		if results[i], err = b.answer(c, en.origin == f.origin); err != nil {
			return nil, fmt.Errorf("apply command %d of entry %d (term %d): %w", b.at.sub, l.Index, l.Term, err)
		}
		f.state.position = b.at
		if b.full() || b.atMilestone() {
			if err := b.flush(); err != nil {
				return nil, fmt.Errorf("after command %d of entry %d (term %d): %w", b.at.sub, l.Index, l.Term, err)
			}
		}
	}
	return results, nil
}

// answer applies one command. It returns the result only if wanted is set, which means that a client waits for it.
func (b *batch) answer(cmd []byte, wanted bool) (Result, error) {
	f := b.f
	room := f.answered < maxAnswerBytes
	r, err := b.applyCommand(cmd, wanted && room)
	switch {
	case err != nil || !wanted:
		return Result{}, err
	case room:
		f.answered += r.heldBytes()
	case r.returned > 0 || len(r.Txn.Ops) > fewOps:
		r = Result{Txn: kv.TxnResult{Revision: f.state.rev}, Err: kv.Unknown(nil,
			"the write was decided, but its answer was dropped because too many big answers were pending; read the keys, or repeat the write with its idempotency key")}
	}
	r.returned = 0
	return r, nil
}

// heldBytes estimates the memory that the result takes.
func (r *Result) heldBytes() uint64 {
	n := len(r.Txn.Ops)
	for i := range r.Txn.Ops {
		o := &r.Txn.Ops[i]
		if n += cap(o.Items); o.Item != nil || o.Previous != nil {
			n++
		}
	}
	return r.returned + uint64(n)*resultBytes
}

// applyCommand applies one command. Without answer, the result lacks the items that the command read.
func (b *batch) applyCommand(cmd []byte, answer bool) (Result, error) {
	if len(cmd) == 0 {
		return Result{}, errMalformed
	}
	f, s := b.f, &b.f.state
	kind, d := cmd[0], decoder{b: cmd[1:]}
	r := Result{Txn: kv.TxnResult{Succeeded: true}}
	switch kind {
	case cmdTxn:
		d.more, b.more = b.more, nil
		return b.applyTxn(&d, answer)
	case cmdPermit:
		return b.applyPermitted(d.b, answer)
	case cmdOnce:
		return b.applyOnce(d.b, answer)
	case cmdRestore:
		return b.applyRestore(&d)
	case cmdExpire:
		limit := d.uvarint()
		if err := d.end(); err != nil || limit < 1 || limit > MaxExpire {
			return Result{}, fmt.Errorf("decode expire: %w", errMalformed)
		}
		return b.expire(int(limit))
	case cmdCompact:
		rev := kv.Revision(d.uvarint())
		if d.err == nil {
			r.Compaction, r.Err = b.compactTo(rev)
		}
	case cmdPin:
		rev, ttl := kv.Revision(d.uvarint()), d.uvarint()
		if d.err == nil {
			r.Pin, r.Err = b.pin(rev, ttl)
		}
	case cmdUnpin:
		if !b.unpin(string(d.b)) {
			r.Err = kv.NotApplied(kv.CodeNotFound, "there is no such pin; it may have ended by itself")
		}
		d.b = nil
	case cmdLead:
		// Drop expired pins here, not with the next entry. If a crash interrupts this entry, applyEntry drops them at
		// the new time before it continues with the next command. That command must see the same pins on all nodes.
		s.clock = max(s.clock, d.uvarint())
		b.dropPins()
		b.dropRestore()
	case cmdLevel:
		if level := d.uvarint(); level > s.level {
			if err := f.enter(level); err != nil {
				return Result{}, err
			}
			s.level, b.changed = level, true
		}
	case cmdInit:
		var c initCommand
		if err := decodeJSON(d.b, &c); err != nil {
			return Result{}, fmt.Errorf("decode init: %w", err)
		}
		if f.small.clusterID == "" {
			f.small.clusterID, f.small.clusterName, f.small.settings = c.ClusterID, c.ClusterName, c.Settings
			b.set(smallCluster, encodeJSON(clusterJSON{c.ClusterID, c.ClusterName}))
			b.set(smallSettings, encodeJSON(c.Settings))
		}
		d.b = nil
	case cmdRecover:
		// If the cluster has no id here, cmdInit comes later and brings the new one.
		if f.small.clusterID != "" {
			f.small.clusterID = string(d.b)
			b.set(smallCluster, encodeJSON(clusterJSON{f.small.clusterID, f.small.clusterName}))
		}
		for id := range f.small.records {
			b.set(smallMembers+id, nil)
		}
		f.small.records = map[string]kv.MemberRecord{} // readers hold the old map
		b.skipLost()
		d.b = nil
	case cmdSettings:
		var c kv.SettingsChange
		if err := decodeJSON(d.b, &c); err != nil {
			return Result{}, fmt.Errorf("decode settings: %w", err)
		}
		r.Settings = c.Apply(f.small.settings)
		f.small.settings = r.Settings
		b.set(smallSettings, encodeJSON(r.Settings))
		d.b = nil
	case cmdAccess:
		var c kv.AccessChange
		if err := decodeJSON(d.b, &c); err != nil {
			return Result{}, fmt.Errorf("decode a change of access: %w", err)
		}
		r.Err = b.changeAccess(c)
		d.b = nil
	case cmdQuota:
		if c := d.directoryQuota(); d.err == nil {
			r.Err = b.setQuota(c)
		}
	case cmdMember:
		var m kv.MemberRecord
		if err := decodeJSON(d.b, &m); err != nil {
			return Result{}, fmt.Errorf("decode member: %w", err)
		}
		f.small.records = maps.Clone(f.small.records) // readers hold the old map
		f.small.records[m.ServerID] = m
		b.set(smallMembers+m.ServerID, encodeJSON(m))
		d.b = nil
	default:
		// A node that skipped an unknown command would diverge from the others.
		return Result{}, fmt.Errorf("command kind %d: %w", kind, kv.ErrUnknownVersion)
	}
	if err := d.end(); err != nil {
		return Result{}, fmt.Errorf("decode command of kind %d: %w", kind, err)
	}
	r.Txn.Succeeded = r.Err == nil
	r.Txn.Revision = s.rev
	return r, nil
}

// lostRevisions is more than the number of revisions that a survivor of a lost quorum, or the last backup of a lost cluster,
// can lack.
const lostRevisions = 1_000_000_000

// skipLost makes the next revision one that the lost nodes never gave to a change, and ends the history before it. A client
// that has seen lost changes is then told that it must read everything again, and its ETags fit no key.
func (b *batch) skipLost() {
	s := &b.f.state
	for _, p := range b.f.small.pins {
		b.unpin(p.ID)
	}
	from := s.rev + 1
	s.rev += lostRevisions
	s.compact = s.rev
	b.blocks.skip(b.w, from, s)
	b.changed = true
}

func (b *batch) applyTxn(d *decoder, answer bool) (Result, error) {
	f, s := b.f, &b.f.state
	tx, err := decodeTxn(d)
	if err != nil {
		return Result{}, err
	}
	t := s.begin(b.view, &tx, &f.small.settings)
	t.answer = answer
	res, err := t.run(&tx)
	if err == nil {
		err = b.checkQuotas(t)
	}
	if err == nil && b.once {
		err = b.checkAnswer(len(res.Ops), t.returned+uint64(t.items)*answerItemBytes)
	}
	if err != nil {
		t.undo()
		var e *kv.Error
		if errors.As(err, &e) && e.Outcome == kv.OutcomeNotApplied {
			return Result{Err: e, Txn: kv.TxnResult{Revision: s.rev}}, nil
		}
		return Result{}, err
	}
	changed, err := b.settle(t)
	if err != nil {
		return Result{}, err
	}
	if !changed {
		t.unmade(&res, s.rev)
	}
	res.Revision = s.rev
	return Result{Txn: res, returned: t.returned}, nil
}
