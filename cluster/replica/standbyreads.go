package replica

import (
	"cmp"
	"context"
	"slices"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// A standby lags behind its source, and a fenced source may have been replaced. Both reject every request that the site
// with the writes could serve instead, so a client with the endpoints of both sites just tries its next one.
//
// Each site has its own tokens, pins and history. A request for those, or for a backup, is meant for this site only if
// its token is one that the other site lacks.

// checkCurrent returns an error if a read with the consistency c must go to the site that takes writes.
//
// Invariant (only stale reads): a cluster that takes no writes serves only reads that ask for stale data.
func (s *Session) checkCurrent(c kv.Consistency) error {
	phase := s.r.StandbyPhase()
	if phase == kv.StandbyNone || c == kv.Stale || s.own {
		return nil
	}
	const param = "the consistency"
	return kv.NotApplied(kv.CodeStandby, "this cluster is %s, and its data may be old; use the site that takes writes, "+
		"or read keys with %s stale", roleName(phase), param).MarkParam("consistency", param)
}

// prepareBackup is prepare for a backup. Only this site has the data that it has replaced.
func (s *Session) prepareBackup(ctx context.Context, q kv.BackupQuery, w *request.Trace) error {
	o := q.ReadOptions
	o.Revision = max(o.Revision, q.Since) // both must be applied here
	if q.Replaced != 0 || s.meansThisSite() {
		return s.prepareAtAnySite(ctx, has(kv.PermissionSnapshots), o, w)
	}
	return s.prepare(ctx, has(kv.PermissionSnapshots), o, w)
}

// prepareAtThisSite is prepare for the tokens, pins and quotas of a site.
func (s *Session) prepareAtThisSite(ctx context.Context, p kv.Permission, o kv.ReadOptions, w *request.Trace) error {
	if err := s.prepareAtAnySite(ctx, has(p), o, w); err != nil || o.Consistency == kv.Stale {
		return err
	}
	return s.checkSite()
}

// hasAtThisSite is like has, for a change of the tokens, pins, history or backups of a site.
func hasAtThisSite(p kv.Permission) func(*Session) error {
	return func(s *Session) error { return cmp.Or(has(p)(s), s.checkSite()) }
}

func (s *Session) checkSite() error {
	phase := s.r.StandbyPhase()
	if phase == kv.StandbyNone || s.meansThisSite() {
		return nil
	}
	return kv.NotApplied(kv.CodeStandby, "this cluster is %s; use the site that takes writes, or a token that only "+
		"this one has, from sett auth recover", roleName(phase))
}

func (s *Session) meansThisSite() bool {
	return s.own || s.r.fsm.OwnsToken(s.hash) || slices.Contains(s.r.cfg.RecoveryTokens, s.hash)
}

// writesHaveMoved reports whether another cluster takes the writes. Running watches end then. They outlast the fence of
// a planned switch, which may be aborted.
func (r *Replica) writesHaveMoved() bool {
	if r.StandbyPhase() == kv.StandbyNone {
		return false
	}
	record, _, _ := r.fsm.Standby()
	return record.IsStandby() || record.LockedOut
}

func roleName(phase kv.StandbyPhase) string {
	if phase == kv.StandbyFenced {
		return "fenced"
	}
	return "a standby"
}
