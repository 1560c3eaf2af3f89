package gate

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
)

// restoreJob is the transfer of one upload. It describes the source, and is the restore.Destination.
type restoreJob struct {
	c         *Call
	files     checkedFiles
	manifests manifest.Summary
	access    []kv.AccessChange
}

func (j *restoreJob) run(q RestoreRequest) (Restored, error) {
	c := j.c
	var warnings restore.Warnings
	job := restore.Job{
		Source:      restore.Stream{Entries: &j.files, Description: j.describeSource},
		Destination: j,
		Options:     restore.Upload(),
		Report:      &warnings,
	}
	job.Options.KeepRevisions, job.Options.AllowOpen = q.Exact, q.KeysOnly
	job.Options.Force = q.Force
	res, err := job.Do(c.attach(c.ctx))
	if refusal, ok := errors.AsType[restore.RefusalError](err); ok {
		e := kv.NotApplied(kv.CodeConflict, "%s", refusal)
		e.Err, err = refusal, e
	}
	if err != nil {
		return Restored{}, err
	}
	for _, text := range warnings {
		c.g.cfg.Logger.Warn("a restore has a warning", "request_id", c.ID, "warning", text)
	}
	return Restored{res.Restored, warnings}, nil
}

func (j *restoreJob) describeSource() restore.Description {
	d := restore.Description{Format: format.Sett, Header: j.files.Header()}
	d.Unread = !j.files.read // a later file of the chain may be protected
	if p := j.manifests.Protection; p != manifest.ProtectionUnknown {
		d.Setup = &restore.Setup{RequiresTokens: p == manifest.Protected}
	}
	return d
}

// Describe implements restore.Destination. The cluster counts as one that requires tokens if the switch makes it so.
func (j *restoreJob) Describe(ctx context.Context, _ restore.Options) (restore.State, error) {
	store := j.c.g.cfg.Store
	required, _, err := store.AuthStatus(ctx)
	if err != nil {
		required = j.c.ops.Caller() != ""
	}
	status := store.Status()
	return restore.State{
		Cluster: kv.ClusterInfo{ID: store.ClusterID(), FeatureLevel: status.FeatureLevel, Settings: store.Settings()},
		Status:  status,
		Nodes:   []kv.NodeReport{{ID: status.ID, Status: &status}},

		RequiresTokens: required || slices.ContainsFunc(j.access, enables),
	}, nil
}

// checkedFiles calls check after the last entry, and ends with its error.
type checkedFiles struct {
	kv.BackupFiles
	check func() error
	read  bool // to the end
	err   error
}

func (f *checkedFiles) Err() error { return cmp.Or(f.BackupFiles.Err(), f.err) }

func (f *checkedFiles) Next() bool {
	more := f.BackupFiles.Next()
	if !more && f.Err() == nil {
		f.read = true
		f.err = f.check()
	}
	return more
}

// Replace implements restore.Destination.
func (j *restoreJob) Replace(ctx context.Context, r restore.Replacement) (kv.Restored, error) {
	j.files.check = r.Check
	return j.c.replica.Restore(ctx, &j.files, r.Plan.KeepRevisions, j.access, &j.c.Trace)
}
