package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/consensus"
	"github.com/settkv/sett/internal/base/arrival"
	"github.com/settkv/sett/internal/base/budget"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
)

// Get reads a key. It returns the revision of the response, which is also valid with kv.ErrNotFound. admit is called before
// the value is read.
func (s *Session) Get(ctx context.Context, key string, o kv.ReadOptions, admit kv.Admit, w *kv.Trace) (kv.Item, kv.Revision, error) {
	if err := s.prepare(ctx, func(s *Session) error { return s.on(kv.PermissionRead, key) }, o, w); err != nil {
		return kv.Item{}, 0, err
	}
	defer record(&w.Read, time.Now())
	it, rev, err := s.r.fsm.Get(key, o.Revision, admit)
	s.r.skew().show(&it.ExpiresAt)
	return it, rev, err
}

// Scan reads a range at one revision. ctx bounds only the start of the scan. The caller must close the scanner.
func (s *Session) Scan(ctx context.Context, q kv.Scan, o kv.ReadOptions, w *kv.Trace) (kv.Scanner, error) {
	allowed := func(s *Session) error { return s.in(kv.PermissionRead, q.Range) }
	if err := s.prepare(ctx, allowed, o, w); err != nil {
		return nil, err
	}
	scan, err := s.r.fsm.Scan(q, o.Revision)
	if err != nil {
		return nil, err
	}
	scan.Admit(budget.From(ctx))
	return &guardedScanner{s.r.skew().shownScanner(scan), guard{session: s, allowed: allowed}}, nil
}

// List is like Scan, for a range that the caller may want to count. A stale listing of a revision that this node lacks
// waits at most a second for the leader.
func (s *Session) List(ctx context.Context, q kv.Scan, o kv.ReadOptions, w *kv.Trace) (kv.Listing, error) {
	allowed := func(s *Session) error { return s.in(kv.PermissionRead, q.Range) }
	rev := o.Revision
	o.Revision = 0
	if o.Consistency == kv.Stale && rev > s.r.Revision() {
		brief, cancel := context.WithTimeout(ctx, time.Second)
		_ = s.prepare(brief, allowed, kv.ReadOptions{}, w) // after a failure, the revision is reported as a future one
		cancel()
	}
	if err := s.prepare(ctx, allowed, o, w); err != nil {
		return nil, err
	}
	l, err := s.r.fsm.List(q, rev)
	if err != nil {
		return nil, err
	}
	l.Admit(budget.From(ctx))
	return &guardedListing{guardedScanner{s.r.skew().shownScanner(l), guard{session: s, allowed: allowed}}, l}, nil
}

// Backup reads a backup of the data from this node. ctx bounds only the start. The caller must close the backup.
func (s *Session) Backup(ctx context.Context, q kv.BackupQuery, w *kv.Trace) (kv.Backup, error) {
	o := q.ReadOptions
	o.Revision = max(o.Revision, q.Since) // both must be applied here
	if err := s.prepare(ctx, has(kv.PermissionSnapshots), o, w); err != nil {
		return nil, err
	}
	b, err := s.r.fsm.Backup(q, s.r.cfg.ID)
	if err != nil {
		return nil, err
	}
	if b, ok := b.(interface{ Admit(*budget.Hold) }); ok {
		b.Admit(budget.From(ctx))
	}
	return &guardedBackup{s.r.skew().shownBackup(b), guard{session: s, allowed: has(kv.PermissionSnapshots)}}, nil
}

// View evaluates the read-only transaction t at one revision. admit is called before each item is read.
func (s *Session) View(ctx context.Context, t kv.Txn, o kv.ReadOptions, admit kv.Admit, w *kv.Trace) (kv.TxnResult, error) {
	if err := s.prepare(ctx, func(s *Session) error { return s.txn(&t) }, o, w); err != nil {
		return kv.TxnResult{}, err
	}
	defer record(&w.Read, time.Now())
	res, err := s.r.fsm.ViewContext(ctx, t, o.Revision, admit)
	s.r.skew().showResult(&res)
	return res, err
}

// History returns a page of the changes of a key. admit is called before each change is read.
func (s *Session) History(ctx context.Context, q kv.HistoryQuery, admit kv.Admit, w *kv.Trace) (kv.History, error) {
	if err := s.prepare(ctx, func(s *Session) error { return s.on(kv.PermissionRead, q.Key) }, q.ReadOptions, w); err != nil {
		return kv.History{}, err
	}
	defer record(&w.Read, time.Now())
	h, err := s.r.fsm.History(q, admit)
	if err == nil {
		s.r.skew().showEvents(h.Changes)
		err = s.attribute(h.Changes)
	}
	return h, err
}

// Pins returns the pins that hold history, in the order of their creation.
func (s *Session) Pins(ctx context.Context, o kv.ReadOptions, w *kv.Trace) ([]kv.Pin, error) {
	if err := s.prepare(ctx, has(kv.PermissionMembers), o, w); err != nil {
		return nil, err
	}
	pins := s.r.fsm.Pins()
	for i := range pins {
		s.r.skew().show(&pins[i].ExpiresAt)
	}
	return pins, nil
}

// Usage returns what directories hold. next and rev are those of fsm.FSM.Usage.
func (s *Session) Usage(ctx context.Context, q kv.UsageQuery, w *kv.Trace) (list []kv.Usage, next string, rev kv.Revision, err error) {
	allowed := func(s *Session) error { return s.in(kv.PermissionRead, kv.PrefixRange(q.Directory)) }
	if err := s.prepare(ctx, allowed, q.ReadOptions, w); err != nil {
		return nil, "", 0, err
	}
	return s.r.fsm.Usage(q)
}

// Quotas returns all quotas in the order of the directories.
func (s *Session) Quotas(ctx context.Context, w *kv.Trace) ([]kv.DirectoryQuota, error) {
	if err := s.prepare(ctx, has(kv.PermissionMembers), kv.ReadOptions{}, w); err != nil {
		return nil, err
	}
	return s.r.fsm.Quotas(), nil
}

// prepare authorizes a read with the options o, and waits until this node may serve it. If tokens or policies change
// during the wait, or the token expires, it calls allowed again. The data in a response is thus never newer than the
// rules that allowed it.
func (s *Session) prepare(ctx context.Context, allowed func(*Session) error, o kv.ReadOptions, w *kv.Trace) error {
	now, err := s.allow(ctx, allowed)
	if err == nil {
		err = s.r.prepare(ctx, o, w)
	}
	if err == nil && !now.current() {
		_, err = s.allow(ctx, allowed)
	}
	return err
}

// prepare waits until this node may serve a read with the options o.
func (r *Replica) prepare(ctx context.Context, o kv.ReadOptions, w *kv.Trace) error {
	if o.Consistency == kv.Stale {
		r.awaitOwnWrites(ctx, w)
	}
	// Two kinds of read need not wait any longer. One is a stale read without further options. The other is a
	// linearizable read, if this node has applied a read index that it requested after the read arrived: that index
	// covers all writes that were acknowledged before.
	came, asked := arrival.Time(ctx), r.caughtUp.Load()
	if asked != nil && (o == kv.ReadOptions{Consistency: kv.Stale} || o == kv.ReadOptions{} && came.Before(*asked)) {
		return r.serving()
	}
	defer record(&w.Queue, time.Now())
	return r.whileServing(ctx, func(ctx context.Context) error {
		var err error
		switch o.Consistency {
		case kv.Linearizable:
			err = r.catchUpWith(ctx, came)
		case kv.Leader:
			err = r.followRecent(ctx, w)
		case kv.Stale:
			err = r.checkAge(ctx, o.MaxStaleness)
		}
		if err != nil {
			return err
		}
		if o.MinRevision > r.Revision() && r.fsm.WaitRevision(ctx, o.MinRevision) != nil {
			return &kv.Error{Code: kv.CodeTimeout, Msg: "the minimum revision was not reached in time; check that it is a revision of this cluster", Err: ctx.Err()}
		}
		// The cluster may have reached a revision that this node has not applied yet.
		if o.Revision > r.Revision() && o.Consistency == kv.Stale {
			return r.catchUp(ctx)
		}
		return nil
	})
}

// record sets a duration of a trace to the time since start.
func record(d *time.Duration, start time.Time) { *d = time.Since(start) }

// catchUp waits until this node has applied every write that the cluster had acknowledged when the call began.
func (r *Replica) catchUp(ctx context.Context) error { return r.catchUpWith(ctx, time.Now()) }

// catchUpWith waits until this node has applied every write that the cluster had acknowledged at the time came.
func (r *Replica) catchUpWith(ctx context.Context, came time.Time) error {
	index, asked, err := r.readIndex(ctx, came)
	if err != nil {
		return err
	}
	r.confirmed.Store(int64(time.Since(r.started)))
	if err := r.waitApplied(ctx, index); err != nil {
		return err
	}
	r.noteCaughtUp(asked)
	return nil
}

// readIndex returns a log index that covers every write that the cluster had acknowledged at the time asked. If err is
// nil, asked is not earlier than came.
func (r *Replica) readIndex(ctx context.Context, came time.Time) (index uint64, asked time.Time, err error) {
	err = r.onLeader(ctx, harmless, func(ctx context.Context, leader kv.LeaderInfo) (err error) {
		if r.leads(leader) {
			index, asked, err = r.consensus.ReadIndexAfter(ctx, came)
			return err
		}
		index, asked, err = r.rounds.JoinAfter(ctx, came)
		return err
	})
	if err != nil {
		err = unconfirmed(err)
	}
	return index, asked, err
}

// followRecent waits until this node has applied every entry that the leader knew to be committed. A quorum has
// confirmed that leader within the last second.
func (r *Replica) followRecent(ctx context.Context, w *kv.Trace) error {
	var index uint64
	err := r.onLeader(ctx, harmless, func(ctx context.Context, leader kv.LeaderInfo) (err error) {
		w.By = leader.ID
		if r.leads(leader) {
			index, err = r.consensus.RecentIndex(ctx)
		} else {
			index, err = r.askIndex(ctx, leader, askRecentIndex)
		}
		return err
	})
	if err != nil {
		return unconfirmed(err)
	}
	return r.waitApplied(ctx, index)
}

func (r *Replica) waitApplied(ctx context.Context, index uint64) error {
	err := r.fsm.WaitApplied(ctx, index)
	if err != nil && ctx.Err() != nil {
		return &kv.Error{Code: kv.CodeTimeout, Msg: "this node has not caught up with the cluster in time; retry, or use another node", Err: err}
	}
	return err
}

// unconfirmed returns the error of a read that could not be confirmed in time. It keeps the codes no-leader and
// not-ready, which name the reason, and replaces all others by timeout.
func unconfirmed(err error) error {
	if e := kv.AsError(err); e.Code == kv.CodeNoLeader || e.Code == kv.CodeNotReady {
		read := *e
		read.Outcome = kv.OutcomeNone
		return &read
	}
	return &kv.Error{Code: kv.CodeTimeout, Msg: "the read could not be confirmed in time; retry, perhaps with a longer timeout", Err: err}
}

func (r *Replica) askIndex(ctx context.Context, leader kv.LeaderInfo, kind byte) (index uint64, err error) {
	err = r.whileLeads(ctx, leader, func(ctx context.Context) error {
		asked := time.Now()
		// Invariant (confirmed reads): the term is read after the readers came.
		witness := append(binary.AppendUvarint(nil, r.consensus.Term()), r.cfg.ServerID...)
		a, err := r.ask(ctx, leader, request{kind: kind, body: witness})
		if err != nil {
			return err
		}
		i, n := binary.Uvarint(a.Result)
		if n <= 0 {
			return errors.New("the leader's response can't be read")
		}
		index = i
		if stamp, n := binary.Uvarint(a.Result[n:]); n > 0 { // the leader's clock is optional
			r.fsm.ObserveLeaderTime(stamp, asked)
		}
		return nil
	})
	return index, err
}

// serveIndex responds to askIndex. body is the term of the asking server as a uvarint, and its id. Older versions send no body,
// and ignore it. The response is the index and the leader's clock (see fsm.Stamp), as uvarints.
func (r *Replica) serveIndex(ctx context.Context, kind byte, body []byte) (response []byte, err error) {
	var w consensus.Witness
	if term, n := binary.Uvarint(body); n > 0 {
		w = consensus.Witness{ServerID: string(body[n:]), Term: term}
	}
	var index uint64
	if kind == askRecentIndex {
		index, err = r.consensus.RecentIndex(ctx)
	} else {
		index, err = r.consensus.ReadIndexFor(ctx, w)
	}
	if err != nil {
		return nil, err
	}
	r.consensus.Announce(w.ServerID, index)
	return binary.AppendUvarint(binary.AppendUvarint(nil, index), r.fsm.Stamp()), nil
}

// whileLeads calls do with a context that ends when the leader changes. A reader can't use the response of a
// deposed leader, and a frozen or isolated one would never respond.
func (r *Replica) whileLeads(ctx context.Context, leader kv.LeaderInfo, do func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changed := r.leadership.LeaderChanged()
	if now, ok := r.leadership.Leader(); !ok || now.ServerID != leader.ServerID {
		return r.errNoLeader()
	}
	go func() {
		select {
		case <-changed:
			cancel()
		case <-ctx.Done():
		}
	}()
	return do(ctx)
}

// indexTimeout bounds one request for a read index. A reader retries if it fails.
const indexTimeout = 3 * time.Second

// askRound asks the leader for a read index.
func (r *Replica) askRound(int) (uint64, error) {
	leader, ok := r.Leader()
	if !ok || r.leads(leader) {
		return 0, r.errNoLeader()
	}
	ctx, cancel := context.WithTimeout(r.life, indexTimeout)
	defer cancel()
	return r.askIndex(ctx, leader, askReadIndex)
}

// noteCaughtUp records that this node has applied everything that was committed at the time asked.
func (r *Replica) noteCaughtUp(asked time.Time) {
	for {
		old := r.caughtUp.Load()
		if old != nil && !asked.After(*old) || r.caughtUp.CompareAndSwap(old, &asked) {
			return
		}
	}
}

// checkAge rejects a stale read if this node may be behind the cluster by more than most. 0 means no limit.
func (r *Replica) checkAge(ctx context.Context, most time.Duration) error {
	at := r.caughtUp.Load()
	if at == nil {
		return notReady(notCaughtUp + "; retry on another node, or wait")
	}
	if most <= 0 || time.Since(*at) <= most {
		return nil
	}
	// keepFresh may be due just now: catch up before rejecting the read.
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if err := r.catchUp(ctx); err != nil || time.Since(*r.caughtUp.Load()) > most {
		const param = "the maximum staleness"
		e := notReady("this node may lag by more than "+param+"; retry on another node").MarkParam("max_staleness", param)
		e.Err = err
		return e
	}
	return nil
}

// freshPeriod is how often a node without linearizable reads checks how far it is behind the cluster.
const freshPeriod = time.Second

// keepFresh updates the time at which this node had caught up with the cluster. checkAge, Ready and
// guardWatches use it. It also announces that requests need a token, for nodes that have not caught up.
func (r *Replica) keepFresh() {
	for {
		if r.fsm.Access().Enabled() {
			r.cluster.AnnounceTokens()
		}
		next := freshPeriod
		if r.ClusterID() != "" {
			ctx, cancel := context.WithTimeout(r.life, 5*time.Second)
			if err := r.catchUp(ctx); err != nil {
				next = freshPeriod / 4
			}
			cancel()
		}
		if !sleep.For(r.life, sleep.UntilTick(next)) {
			return
		}
	}
}

// ownWritePatience is how long after a write's response stale reads wait for that write. It covers an election. Without
// a quorum the write may never arrive, and stale reads must go on.
const ownWritePatience = 3 * time.Second

// ownWrites remembers the newest revision in a response to a write that this node has forwarded. The leader responds
// before this node has applied the write.
type ownWrites struct{ newest atomic.Pointer[ownWrite] }

type ownWrite struct {
	revision kv.Revision
	at       time.Time
}

// note records that a client is about to get a response with the revision rev.
func (o *ownWrites) note(rev kv.Revision) {
	for {
		old := o.newest.Load()
		if old != nil && old.revision >= rev || o.newest.CompareAndSwap(old, &ownWrite{rev, time.Now()}) {
			return
		}
	}
}

// awaitOwnWrites waits until this node has applied the writes that it has acknowledged, so that a stale read sees them. It
// gives up ownWritePatience after the last one, or after half of the time that ctx has left.
func (r *Replica) awaitOwnWrites(ctx context.Context, w *kv.Trace) {
	last := r.ownWrites.newest.Load()
	if last == nil || last.revision <= r.Revision() {
		return
	}
	start := time.Now()
	limit := ownWritePatience - start.Sub(last.at)
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, deadline.Sub(start)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	// After an error the read gets older data, which its level allows.
	_ = r.whileServing(ctx, func(ctx context.Context) error { return r.fsm.WaitRevision(ctx, last.revision) })
	w.Queue = time.Since(start)
}
