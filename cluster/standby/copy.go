package standby

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"strings"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// restFactor is the ratio of a pause to the work before it, for work that costs the source much.
const restFactor = 4

// idleLeasePause is the time for each lease between two lists of an idle etcd.
const idleLeasePause = 2 * time.Millisecond

// copy replaces the data by the source's, and ends the job. The store serves the old data until then. gap is empty for
// the first copy, and for one that an operator has asked for.
func (j *job) copy(ctx context.Context, gap string) error {
	in := &incoming{job: j, progress: kv.StandbyCopy{Reason: gap}}
	if gap != "" {
		in.base = j.revision()
	}
	j.view.copying(&in.progress)
	defer j.view.copying(nil)
	asked := time.Now()
	var err error
	in.BackupFiles, err = j.src.Copy(ctx)
	if err != nil {
		return err
	}
	defer in.Close()
	in.progress.All = in.Header().Keys
	if err := j.store.Copy(ctx, j.rec.Version, in); err != nil {
		if in.err == nil && ctx.Err() == nil { // a copy that fails each time must not keep the source busy
			j.view.report(taskData, err)
			wait.For(ctx, min(restFactor*time.Since(asked), time.Minute))
		}
		return cmp.Or(in.err, err)
	}
	if src, ok := j.src.(role.SettSource); ok {
		src.Stored(in.BackupFiles)
	}
	rev := j.revision()
	j.log.Info("the standby has a whole copy", "event", "standby-copied", "revision", rev, "keys", in.progress.Keys)
	return j.done(func(r *role.Record) { r.Recopy, r.Comparison = false, nil })
}

// incoming counts the entries of a copy. If base is not 0, it checks that they stem from the store's data.
type incoming struct {
	kv.BackupFiles
	job      *job
	base     kv.Revision
	progress kv.StandbyCopy
	entry    *kv.BackupEntry
	err      error
}

func (in *incoming) Next() bool {
	if in.err != nil || !in.BackupFiles.Next() {
		return false
	}
	in.entry = in.BackupFiles.Entry()
	if it := &in.entry.Item; it.Key != "" {
		in.progress.Keys++
		in.progress.Bytes += uint64(len(it.Key) + len(it.Value))
		in.job.view.copying(&in.progress)
	}
	if in.base != 0 {
		in.err = in.job.checkDescent(in.entry, in.base)
	}
	return in.err == nil
}

func (in *incoming) Entry() *kv.BackupEntry { return in.entry }
func (in *incoming) Err() error             { return cmp.Or(in.err, in.BackupFiles.Err()) }

// mirrorSetup copies the setup, unless this job has stored the same one last.
func (j *job) mirrorSetup(ctx context.Context) error {
	if err := j.settingUp.Acquire(ctx, 1); err != nil {
		return err
	}
	defer j.settingUp.Release(1)
	s, err := j.src.Setup(ctx)
	if err != nil || reflect.DeepEqual(j.setup.Load(), &s) {
		return j.noteLockout(err)
	}
	j.setup.Store(nil)
	if err := j.store.SetSetup(ctx, j.rec.Version, s); err != nil {
		return err
	}
	if j.rec.Phase == kv.StandbyFollowing { // a switch has no time to wait for members that are down
		if err := j.checkClosed(ctx, s); err != nil {
			return err
		}
		if s.NeedsCertificate != j.rec.NeedsCertificate || j.rec.LockedOut { // members that start later must know it too
			return j.done(func(r *role.Record) { r.NeedsCertificate, r.LockedOut = s.NeedsCertificate, false })
		}
	}
	j.setup.Store(&s)
	return nil
}

// checkRevocations locks a stopped standby out once its source has revoked or changed a token or a policy. It copies
// nothing, because the source's setup may have gone back in time too.
func (j *job) checkRevocations(ctx context.Context) error {
	s, err := j.src.Setup(ctx)
	if err != nil {
		return j.noteLockout(err)
	}
	if more, err := j.store.AllowsMore(s); err != nil || !more {
		return err
	}
	return j.done(func(r *role.Record) { r.LockedOut = true })
}

// noteLockout returns err, which may be nil, or a verdict if it is the source's first rejection of the credentials.
//
// Invariant (as closed as the source): the tokens can't be copied then, so only the standby's own ones read its data.
func (j *job) noteLockout(err error) error {
	if isLockout(err) && !j.rec.LockedOut {
		return j.done(func(r *role.Record) { r.LockedOut = true })
	}
	return err
}

// isLockout reports whether err is the source's rejection of the credentials.
func isLockout(err error) bool {
	e, ok := errors.AsType[*kv.Error](err)
	return ok && (e.Code == kv.CodeUnauthenticated || e.Code == kv.CodeForbidden)
}

// checkClosed returns an error if a member admits clients that the source would not.
func (f *Follower) checkClosed(ctx context.Context, s role.Setup) error {
	if !s.NeedsCertificate {
		return nil
	}
	open := selectMembers(f.cfg.Cluster.Traits(ctx), func(t role.Traits) bool { return !t.NeedsCertificate })
	if len(open) > 0 {
		return refuse("the source serves only clients with a certificate, and these members of the standby need none: "+
			"%s; start them with tls-client-ca", strings.Join(open, ", "))
	}
	return ctx.Err()
}

// mirrorLeases copies the leases, and then rests for so long that even many of them cost the source little.
func (j *job) mirrorLeases(ctx context.Context) error {
	began := time.Now()
	rev, ticket := j.revision(), j.drawn.Load()
	all, err := j.src.Leases(ctx)
	if err == nil {
		_, err = j.store.SetLeases(ctx, j.rec.Version, all)
	}
	if err != nil {
		return err
	}
	j.view.report(taskLeases, nil)
	wait.For(ctx, restFactor*time.Since(began))
	// etcd sends the whole list each time. A write or the check of a switch ends this pause.
	idle := min(time.Duration(len(all))*idleLeasePause, time.Minute) - mirrorPause
	for j.rec.Source.Kind == kv.SourceEtcd && time.Since(began) < idle && j.revision() == rev && j.drawn.Load() == ticket {
		if !wait.For(ctx, headPause) {
			break
		}
	}
	return nil
}
