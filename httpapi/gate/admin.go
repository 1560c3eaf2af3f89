package gate

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// run is Session.do for an operation with one result.
func run[T any](do func(string, error, func() error) error, target string, invalid error, f func() (T, error)) (res T, err error) {
	err = do(target, invalid, func() (err error) {
		res, err = f()
		return err
	})
	return res, err
}

// Status describes this node.
func (s Session) Status() kv.Status {
	st := s.c.g.cfg.Store.Status()
	s.c.Revision = st.Revision
	s.redact(&st)
	return st
}

// Health collects the status and the findings of all members. Only callers with the permission debug see the
// activity.
func (s Session) Health(ctx context.Context) *kv.ClusterHealth {
	h := s.c.g.cfg.Store.Health(ctx)
	h.Findings = health.Redact(health.OfCluster(h), s.has)
	for i, n := range h.Nodes {
		if !s.has(kv.PermissionDebug) {
			h.Nodes[i].Activity = nil
		}
		if n.Status != nil {
			s.redact(n.Status)
		}
	}
	return &h
}

// redact removes the parts of a status that the caller may not read. The hashes of the digest need the permission
// debug: somebody who knows the other keys could find a value by comparing the hashes of guesses.
func (s Session) redact(st *kv.Status) {
	if !s.has(kv.PermissionDebug) {
		st.Digest.Hash, st.Digest.ContentHash = "", ""
		st.Backup = withoutCauses(st.Backup)
	}
	if st.Findings != nil {
		st.Findings = new(health.Redact(*st.Findings, s.has))
	}
}

// has reports whether the caller has a permission, without waiting for a leader.
func (s Session) has(p kv.Permission) bool { return s.c.ops.May(wait.Never, p) == nil }

// WithAlarms returns a copy of a node's readiness checks for etcd's /health. Unlike readiness, that probe fails while the
// disk is nearly full, unless the alarm NOSPACE is among the excluded ones.
func WithAlarms(ready []kv.Check, excluded []string) []kv.Check {
	checks := slices.Clone(ready)
	for i, c := range checks {
		if c.Name == "disk" {
			checks[i].OK = c.OK && c.Finding != health.DiskFull || slices.Contains(excluded, "NOSPACE")
		}
	}
	return checks
}

// Maintain checks the caller's permission for a change that a front end makes itself, and audits it.
func (s Session) Maintain(ctx context.Context, p kv.Permission) error {
	return s.write("", nil, func() error { return s.c.ops.May(s.c.bound(ctx), p) })
}

// Snapshot makes this node take a Raft snapshot.
func (s Session) Snapshot(ctx context.Context) (index uint64, err error) {
	return run(s.write, "", nil, func() (uint64, error) { return s.c.replica.Snapshot(s.c.bound(ctx)) })
}

// SetSettings changes cluster settings.
func (s Session) SetSettings(ctx context.Context, c kv.SettingsChange) (kv.ClusterSettings, error) {
	return run(s.write, "", c.Check(), func() (kv.ClusterSettings, error) {
		if err := checkKeepsUndo(c, s.c.g.Store().Settings()); err != nil {
			return kv.ClusterSettings{}, err
		}
		return s.c.replica.SetSettings(s.c.bound(ctx), c, &s.c.Trace)
	})
}

// checkKeepsUndo rejects a change that would shorten the undo window without naming it.
func checkKeepsUndo(c kv.SettingsChange, old kv.ClusterSettings) error {
	window := c.Apply(old).UndoWindow
	if c.UndoWindow != nil || window >= old.UndoWindow {
		return nil
	}
	return kv.NotApplied(kv.CodeConflict, "nothing was changed: the undo window would keep the history for longer "+
		"than this retention; set undo-window too, to %s to keep it, or to %s to give up older changes",
		kv.FormatDuration(old.UndoWindow), kv.FormatDuration(window))
}

// Usage returns the usage of the directories, and the name at which the next page starts.
func (s Session) Usage(ctx context.Context, q request.UsageQuery) (list []kv.Usage, next string, err error) {
	invalid := require(q.Depth >= 0 && q.Depth <= kv.MaxDirectoryLevels && q.Limit >= 1 && q.Limit <= kv.MaxUsageLimit,
		fmt.Sprintf("the depth is 0 to %d, and the limit 1 to %d", kv.MaxDirectoryLevels, kv.MaxUsageLimit))
	err = s.read(q.Directory, cmp.Or(kv.CheckDirectory(q.Directory), invalid), func() error {
		list, next, s.c.Revision, err = s.c.replica.Usage(s.c.bound(ctx), q, &s.c.Trace)
		return err
	})
	return list, next, err
}

// Quotas returns all quotas.
func (s Session) Quotas(ctx context.Context) ([]kv.DirectoryQuota, error) {
	return run(s.read, "", nil, func() ([]kv.DirectoryQuota, error) {
		return s.c.replica.Quotas(s.c.bound(ctx), &s.c.Trace)
	})
}

// SetQuota replaces the quota of a directory.
func (s Session) SetQuota(ctx context.Context, q kv.DirectoryQuota) error {
	return s.write("", kv.CheckDirectory(q.Directory), func() error {
		s.c.record.subject = slog.String("directory", s.c.g.auditKey(q.Directory))
		return s.c.replica.SetQuota(s.c.bound(ctx), q, &s.c.Trace)
	})
}

// SetQuotaIf replaces the quota of a directory if cond holds for it.
func (s Session) SetQuotaIf(
	ctx context.Context, cond request.Condition, q kv.DirectoryQuota, once kv.Idempotency,
) error {
	return s.write("", cmp.Or(kv.CheckDirectory(q.Directory), CheckIdempotencyKey(once.Key)), func() (err error) {
		s.c.record.subject = slog.String("directory", s.c.g.auditKey(q.Directory))
		s.c.Replayed, err = s.c.replica.SetQuotaIf(s.c.bound(ctx), cond, q, once, &s.c.Trace)
		return err
	})
}

// changeMembers makes c, which concerns the member id, unless invalid is an error.
func (s Session) changeMembers(
	ctx context.Context, id string, invalid error, c replica.MemberChange,
) (replica.MemberResult, error) {
	return run(s.write, id, invalid, func() (replica.MemberResult, error) {
		return s.c.ops.ChangeMembers(s.c.bound(ctx), c, &s.c.Trace)
	})
}

// AddMember adds a server.
func (s Session) AddMember(ctx context.Context, spec kv.MemberSpec) (m kv.Member, added bool, err error) {
	res, err := s.changeMembers(ctx, spec.ID, spec.Check(), replica.MemberChange{Add: &spec})
	return res.Member, res.Added, err
}

// RemoveMember removes a server.
func (s Session) RemoveMember(ctx context.Context, id string, force bool) error {
	_, err := s.changeMembers(ctx, id, kv.CheckMemberID(id), replica.MemberChange{Remove: id, Force: force})
	return err
}

// Promote makes a nonvoter a voter.
func (s Session) Promote(ctx context.Context, id string) (kv.Member, error) {
	res, err := s.changeMembers(ctx, id, kv.CheckMemberID(id), replica.MemberChange{Promote: id})
	return res.Member, err
}

// Demote makes a voter a nonvoter.
func (s Session) Demote(ctx context.Context, id string, force bool) (kv.Member, error) {
	res, err := s.changeMembers(ctx, id, kv.CheckMemberID(id), replica.MemberChange{Demote: id, Force: force})
	return res.Member, err
}

// Transfer transfers leadership to the member with the id *to, or to any voter if to is nil.
func (s Session) Transfer(ctx context.Context, to *string) (leader string, err error) {
	id := ""
	if to != nil {
		id, err = *to, kv.CheckMemberID(*to)
	}
	res, err := s.changeMembers(ctx, id, err, replica.MemberChange{Transfer: &id})
	return res.Leader, err
}
