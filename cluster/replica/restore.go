package replica

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/fsm"
	format "github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// A command of a restore ends at the first of these limits, because other writes wait while it is applied. The smallest
	// memtables can then take most commands in one transaction. A bigger one takes two transactions and a sync.
	restoreLoadBytes   = 512 << 10
	restoreLoadEntries = 2000
	// restoreStep bounds the time of one command, an election included.
	restoreStep  = time.Minute
	abortTimeout = 10 * time.Second
	// restoreShare converts the size of restored data to the unit of the free space, which is bytes of commits. A
	// commit needs three times its size on disk, and a restore only about one and a half times, so its size is divided
	// by 2.
	restoreShare = 2
)

// Restore replaces all data of the cluster by the content of b, which it reads to its end. The old data is served until
// the restore is complete, and stays if it fails. ctx bounds the restore.
//
// With exact, the keys keep their revisions, their leases can be renewed, and the cluster continues at the revision of
// b. That of its first file must be above the cluster's.
//
// The last command also applies access, so a failure has changed neither keys nor users. Unless access is empty, the
// caller needs the permission auth.
func (s *Session) Restore(
	ctx context.Context, b kv.BackupFiles, exact bool, access []kv.AccessChange, w *request.Trace,
) (res kv.Restored, err error) {
	if len(access) == 0 {
		return s.restore(ctx, b, exact, w)
	}
	with := *s
	with.switchAccess, err = format.EncodeSwitchAccess(access)
	if err != nil {
		return res, err
	}
	res, err = with.restore(ctx, b, exact, w)
	if err == nil {
		s.r.showChange(ctx)
	}
	return res, err
}

func (s *Session) restore(ctx context.Context, b kv.BackupFiles, exact bool, w *request.Trace) (kv.Restored, error) {
	id := rand.Uint64()
	current, err := s.restoreBegin(ctx, fsm.EncodeRestoreBegin(id, b.Header().Bytes), w)
	if err != nil {
		return kv.Restored{}, unchanged(err)
	}
	// Reject a backup that is too old now, to save the upload; the last command makes the binding check. An equal
	// revision passes, because the request may be the retry of a restore that has completed.
	if rev := b.Header().Revision; exact && rev < current {
		_, _ = s.restoreAbort(id)
		return kv.Restored{}, kv.CheckKeptRevision(rev, current)
	}
	keeping, end := context.WithCancel(ctx)
	var kept sync.WaitGroup
	kept.Go(func() {
		for wait.For(keeping, fsm.RestoreIdle/4) {
			_, _ = s.restoreStep(keeping, fsm.EncodeRestoreKeep(id), &request.Trace{}) // a later command reports that the restore has ended
		}
	})
	defer kept.Wait()
	defer end()
	entries := s.r.storedBackup(b)
	loads, err := s.restoreEntries(ctx, id, entries, exact)
	rev, step := b.Header().Revision, byte(format.RestoreExact)
	if err == nil && !exact {
		rev, step, err = s.restoreRevision(ctx, id, b.Header())
	}
	if err != nil {
		_, _ = s.restoreAbort(id) // the state machine ends the restore after a while
		return kv.Restored{}, unchanged(err)
	}
	s.r.saveChanges(ctx)
	defer s.r.saveChanges(ctx)
	by := s.author(CallOf(ctx))
	last := fsm.EncodeBy(by, format.Restore{Step: step, ID: id, Seq: loads, Rev: rev, SHA256: b.SHA256()}.Encode())
	res, err := s.restoreStep(ctx, append(last, s.switchAccess...), w)
	if err != nil {
		// After the abort, the restore is either complete or will never be.
		var aborted error
		if res, aborted = s.restoreAbort(id); aborted != nil {
			return kv.Restored{}, kv.Unknown(err, "the backup may have been restored, but the leader's response was lost; check the data, or restore it again")
		}
		if res.Restored.Revision == 0 {
			return kv.Restored{}, unchanged(err)
		}
	}
	s.recordOrigin(id, b.Header())
	s.r.log.Info("a backup was restored", "event", "data-restored", "revision", res.Restored.Revision, "keys", res.Restored.Keys, "repeated", res.Restored.Repeated)
	return res.Restored, nil
}

// restoreBegin executes the first command of a restore, and returns the cluster's revision.
//
// If another restore is in progress, it waits a little. The state machine ends that one if its node has died. If its
// node keeps it alive without data for fsm.RestoreIdle, restoreBegin ends it, because its client may be dead.
func (s *Session) restoreBegin(ctx context.Context, cmd []byte, w *request.Trace) (kv.Revision, error) {
	var otherID, otherParts uint64
	var since time.Time // cluster time, so that a lagging node does not take its lag for a pause
	for end := time.Now().Add(fsm.RestoreIdle * 3 / 2); ; {
		res, err := s.restoreStep(ctx, cmd, w)
		if s.copying != nil || !errors.Is(err, kv.ErrConflict) || time.Now().After(end) || !wait.For(ctx, time.Second) {
			return res.Txn.Revision, err
		}
		id, parts, touched := s.r.fsm.RestoreInProgress()
		if id != otherID || parts != otherParts {
			otherID, otherParts = id, parts
			since = touched
		} else if touched.Sub(since) >= fsm.RestoreIdle {
			_, _ = s.restoreStep(ctx, fsm.EncodeRestoreAbort(id), &request.Trace{}) // the next round shows the result
		}
	}
}

// restoreEntries brings the entries of b into the state machine and returns the number of commands. It reads the next
// entries while a command is being replicated.
func (s *Session) restoreEntries(ctx context.Context, id uint64, b kv.Backup, exact bool) (loads uint64, err error) {
	var sending errgroup.Group // one command at a time
	defer func() { err = cmp.Or(err, sending.Wait()) }()
	load := fsm.NewRestoreLoad(id, loads, restoreLoadBytes)
	send := func() error {
		if err := sending.Wait(); err != nil {
			return err
		}
		cmd := load.Command()
		sending.Go(func() error {
			_, err := s.restoreStep(ctx, cmd, &request.Trace{})
			return err
		})
		loads++
		load = fsm.NewRestoreLoad(id, loads, restoreLoadBytes)
		return nil
	}
	for b.Next() {
		load.Exact = exact
		entry := load.AddTake(b.Entry())
		if !exact {
			entry = withoutClaim(entry)
		}
		if err := load.Add(entry); err != nil {
			return loads, err
		}
		if load.Bytes() < restoreLoadBytes && load.Entries() < restoreLoadEntries {
			continue
		}
		if err := send(); err != nil {
			return loads, err
		}
	}
	if err := b.Err(); err != nil || load.Bytes() == 0 {
		return loads, err
	}
	return loads, send()
}

// withoutClaim returns e, unless its key is the claim of a lock. Then it returns a deletion of the key, because an
// earlier file of the backup may contain the key too.
//
// Invariant (one holder): a restore that gives all keys one revision restores no claims. They would have equal fences,
// and etcd's clients would all take themselves for the holder.
func withoutClaim(e *kv.BackupEntry) *kv.BackupEntry {
	if !e.Item.IsClaim() {
		return e
	}
	return &kv.BackupEntry{Item: kv.Item{Key: e.Item.Key, ModRevision: e.Item.ModRevision}, Deleted: true}
}

// restoreStep executes one command of a restore. The state machine recognises a retry by its id and number.
func (s *Session) restoreStep(ctx context.Context, cmd []byte, w *request.Trace) (fsm.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, restoreStep)
	defer cancel()
	if s.copying != nil {
		cmd = s.copying.Encode(format.BodyOf(cmd))
	}
	permission := kv.PermissionSnapshots
	if len(s.switchAccess) > 0 {
		permission = kv.PermissionAuth // it includes snapshots
	}
	return s.command(ctx, has(permission), command{body: cmd}, patient, w)
}

// restoreAbort ends a restore without an effect. If the restore is complete already, it returns its result.
func (s *Session) restoreAbort(id uint64) (fsm.Result, error) {
	ctx, cancel := context.WithTimeout(s.r.life, abortTimeout)
	defer cancel()
	own := s.r.Own() // the caller may have lost the permission by now
	return own.restoreStep(ctx, fsm.EncodeRestoreAbort(id), &request.Trace{})
}

// unchanged returns the error of a restore that failed before its last command, and so changed nothing. It returns an
// error of reading the backup as it is.
func unchanged(err error) error {
	var found *kv.Error
	if !errors.As(err, &found) {
		return err
	}
	e := *found
	if e.Code == kv.CodeOutcomeUnknown { // that of the last command that was sent
		e = *kv.NotApplied(kv.CodeNoLeader, "nothing was restored, because the cluster did not respond in time; check sett status, and retry")
		e.Err = err
	}
	return notApplied(&e)
}
