package replica

import (
	"context"
	"time"

	"github.com/settkv/sett/fsm/backupstream"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// Get reads a key. It returns the revision of the response, which is also valid with kv.ErrNotFound. admit is called before
// the value is read.
func (s *Session) Get(ctx context.Context, key string, o kv.ReadOptions, admit request.Admit, w *request.Trace) (kv.Item, kv.Revision, error) {
	allowed := func(s *Session) error { return s.on(kv.PermissionRead, key) }
	if err := s.prepare(ctx, allowed, o, w); err != nil {
		return kv.Item{}, 0, err
	}
	defer record(&w.Read, time.Now())
	it, rev, err := s.r.fsm.Get(key, o.Revision, admit)
	if denied := s.recheck(allowed); denied != nil {
		return kv.Item{}, 0, denied
	}
	s.r.skew().show(&it.ExpiresAt)
	return it, rev, err
}

// Scan reads a range at one revision. ctx bounds only the start of the scan. The caller must close the scanner.
func (s *Session) Scan(ctx context.Context, q kv.Scan, o kv.ReadOptions, w *request.Trace) (request.Scanner, error) {
	allowed := func(s *Session) error { return s.in(kv.PermissionRead, q.Range) }
	if err := s.prepare(ctx, allowed, o, w); err != nil {
		return nil, err
	}
	scan, err := s.r.fsm.Scan(q, o.Revision)
	if err != nil {
		return nil, err
	}
	scan.Admit(CallOf(ctx).Hold)
	return &guardedScanner{s.r.skew().shownScanner(scan), guard{session: s, allowed: allowed}}, nil
}

// List is like Scan, for a range that the caller may want to count. A stale listing of a revision that this node lacks
// waits at most a second for the leader.
func (s *Session) List(ctx context.Context, q kv.Scan, o kv.ReadOptions, w *request.Trace) (request.Listing, error) {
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
	l.Admit(CallOf(ctx).Hold)
	return &guardedListing{guardedScanner{s.r.skew().shownScanner(l), guard{session: s, allowed: allowed}}, l}, nil
}

// Backup reads a backup of the data from this node. ctx bounds only the start. The caller must close the backup.
func (s *Session) Backup(ctx context.Context, q kv.BackupQuery, w *request.Trace) (kv.Backup, error) {
	if err := s.prepareBackup(ctx, q, w); err != nil {
		return nil, err
	}
	b, err := s.r.openBackup(q, CallOf(ctx))
	if err != nil {
		return nil, err
	}
	return &guardedBackup{s.r.skew().shownBackup(b), guard{session: s, allowed: has(kv.PermissionSnapshots)}}, nil
}

func (r *Replica) openBackup(q kv.BackupQuery, call Call) (kv.Backup, error) {
	if q.Replaced == 0 {
		opts := backupstream.Options{Node: r.cfg.ID, Memory: call.Hold, Revision: q.Revision, Since: q.Since}
		return r.fsm.Backups().Open(opts)
	}
	if q.Since != 0 || q.Revision != 0 {
		return nil, kv.Errorf(kv.CodeInvalidArgument, "a backup of replaced data takes no other revision or time")
	}
	return r.fsm.BackupOfReplaced(q.Replaced, r.cfg.ID, call.Hold)
}

// View evaluates the read-only transaction t at one revision. admit is called before each item is read.
func (s *Session) View(ctx context.Context, t kv.Txn, o kv.ReadOptions, admit request.Admit, w *request.Trace) (kv.TxnResult, error) {
	allowed := func(s *Session) error { return s.txn(&t) }
	if err := s.prepare(ctx, allowed, o, w); err != nil {
		return kv.TxnResult{}, err
	}
	defer record(&w.Read, time.Now())
	res, err := s.r.fsm.ViewContext(ctx, t, o.Revision, admit)
	if denied := s.recheck(allowed); denied != nil {
		return kv.TxnResult{}, denied
	}
	s.r.skew().showResult(&res)
	return res, err
}

// History returns a page of the changes of a key. admit is called before each change is read.
func (s *Session) History(ctx context.Context, q request.HistoryQuery, admit request.Admit, w *request.Trace) (kv.History, error) {
	allowed := func(s *Session) error { return s.on(kv.PermissionRead, q.Key) }
	if err := s.prepare(ctx, allowed, q.ReadOptions, w); err != nil {
		return kv.History{}, err
	}
	defer record(&w.Read, time.Now())
	h, err := s.r.fsm.History(q, admit)
	if denied := s.recheck(allowed); denied != nil {
		return kv.History{}, denied
	}
	if err == nil {
		s.r.skew().showEvents(h.Changes)
		err = s.attribute(h.Changes)
	}
	return h, err
}

// Pins returns the pins that hold history, in the order of their creation. It ignores o.Revision.
func (s *Session) Pins(ctx context.Context, o kv.ReadOptions, w *request.Trace) ([]kv.Pin, error) {
	if err := s.prepareAtThisSite(ctx, kv.PermissionMembers, o, w); err != nil {
		return nil, err
	}
	pins := s.r.fsm.Pins()
	for i := range pins {
		s.r.skew().show(&pins[i].ExpiresAt)
	}
	return pins, nil
}

// Usage returns the usage of the directories of q. next is the start of the next page, or "" after the last.
func (s *Session) Usage(ctx context.Context, q request.UsageQuery, w *request.Trace) (list []kv.Usage, next string, rev kv.Revision, err error) {
	allowed := func(s *Session) error { return s.in(kv.PermissionRead, kv.PrefixRange(q.Directory)) }
	if err := s.prepare(ctx, allowed, q.ReadOptions, w); err != nil {
		return nil, "", 0, err
	}
	list, next, rev, err = s.r.fsm.Usage(q)
	if denied := s.recheck(allowed); denied != nil {
		return nil, "", 0, denied
	}
	return list, next, rev, err
}

// Quotas returns all quotas in the order of the directories.
func (s *Session) Quotas(ctx context.Context, w *request.Trace) ([]kv.DirectoryQuota, error) {
	if err := s.prepareAtThisSite(ctx, kv.PermissionMembers, kv.ReadOptions{}, w); err != nil {
		return nil, err
	}
	return s.r.fsm.Quotas(), nil
}

// prepare authorizes a read with the options o, and waits until this node may serve it. If tokens or policies change
// during the wait, or the token expires, it calls allowed again. The data in a response is thus never newer than the
// rules that allowed it.
func (s *Session) prepare(ctx context.Context, allowed func(*Session) error, o kv.ReadOptions, w *request.Trace) error {
	if err := s.prepareAtAnySite(ctx, allowed, o, w); err != nil {
		return err
	}
	return s.checkCurrent(o.Consistency) // after the wait, because this node may have missed a switch
}

// prepareAtAnySite is prepare for a read that a standby serves too.
func (s *Session) prepareAtAnySite(
	ctx context.Context, allowed func(*Session) error, o kv.ReadOptions, w *request.Trace,
) error {
	now, err := s.allow(ctx, allowed)
	if err == nil {
		err = s.r.prepare(ctx, o, w)
	}
	if err == nil && (!now.current() || s.r.tooOpen()) {
		_, err = s.allow(ctx, allowed)
	}
	if err == nil {
		err = s.withheld()
	}
	return err
}

// prepare waits until this node may serve a read with the options o.
func (r *Replica) prepare(ctx context.Context, o kv.ReadOptions, w *request.Trace) error {
	if o.Consistency == kv.Stale {
		r.awaitOwnWrites(ctx, w)
	}
	// Two kinds of read need not wait any longer. One is a stale read without further options. The other is a
	// linearizable read, if this node has applied a read index that it requested after the read arrived: that index
	// covers all writes that were acknowledged before.
	came, asked := CallOf(ctx).arrivedBy(), r.caughtUp.Load()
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
