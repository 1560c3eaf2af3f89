package gate

import (
	"context"
	"slices"

	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/storage/manifest"
	"github.com/settkv/sett/internal/transfer"
	"github.com/settkv/sett/internal/transfer/format"
	"github.com/settkv/sett/kv"
)

// restoreJob is the transfer of one upload. It describes the source, and is the transfer.Destination.
type restoreJob struct {
	c         *Call
	files     kv.BackupFiles
	manifests manifest.Summary
	ofStandby bool
	access    []kv.AccessChange
}

func (j *restoreJob) run(exact bool) (Restored, error) {
	c := j.c
	var warnings transfer.Warnings
	job := transfer.Job{
		Source:      transfer.Stream{Entries: j.files, Description: j.describeSource},
		Destination: j,
		Options:     transfer.Restore(),
		Report:      &warnings,
	}
	job.Options.KeepRevisions = exact
	res, err := job.Do(c.attach(c.ctx))
	if err != nil {
		return Restored{}, err
	}
	for _, text := range warnings {
		c.g.cfg.Logger.Warn("a restore has a warning", "request_id", c.ID, "warning", text)
	}
	return Restored{res.Restored, warnings}, nil
}

func (j *restoreJob) describeSource() transfer.Description {
	d := transfer.Description{Format: format.Sett, Header: j.files.Header()}
	d.OfStandby = j.ofStandby || j.manifests.OfStandby
	if p := j.manifests.Protection; p != manifest.ProtectionUnknown {
		d.Setup = &transfer.Setup{RequiresTokens: p == manifest.Protected}
	}
	return d
}

// Describe implements transfer.Destination. The cluster counts as one that requires tokens if the switch makes it so.
func (j *restoreJob) Describe(ctx context.Context, _ transfer.Options) (transfer.State, error) {
	store := j.c.g.cfg.Store
	required, _, err := store.AuthStatus(ctx)
	if err != nil { // the store of another module may not tell
		required = j.c.backend.Caller() != ""
	}
	status := store.Status()
	return transfer.State{
		Cluster: kv.ClusterInfo{ID: store.ClusterID(), FeatureLevel: status.FeatureLevel, Settings: store.Settings()},
		Status:  status,
		Nodes:   []kv.NodeReport{{ID: status.ID, Status: &status}},

		RequiresTokens: required || slices.ContainsFunc(j.access, enables),
	}, nil
}

// SetSettings implements transfer.Destination.
func (*restoreJob) SetSettings(context.Context, kv.ClusterSettings) error { return errNoLimits() }

// SetQuota implements transfer.Destination.
func (*restoreJob) SetQuota(context.Context, kv.DirectoryQuota) error { return errNoLimits() }

func errNoLimits() error {
	return kv.NotApplied(kv.CodeInternal, "an upload restores neither settings nor quotas")
}

// Replace implements transfer.Destination.
func (j *restoreJob) Replace(ctx context.Context, r transfer.Replacement) (kv.Restored, error) {
	c, files := j.c, j.files
	if r.Plan.ContinuesStandby(r.Plan.From) {
		files = pair.StandbyBackup{BackupFiles: files}
	}
	switch {
	case len(j.access) > 0:
		return c.backend.RestoreWithAccess(ctx, files, r.Plan.KeepRevisions, j.access, &c.Trace)
	case r.Plan.KeepRevisions:
		return c.backend.RestoreExactly(ctx, files, &c.Trace)
	}
	return c.backend.Restore(ctx, files, &c.Trace)
}
