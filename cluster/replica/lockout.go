package replica

import (
	"context"
	"slices"

	"github.com/settkv/sett/kv"
)

// A standby that its source rejects can't copy the tokens any more. A rotation after a leak has just that effect, so
// each copied token may be revoked. Such a token keeps only the commands that end the lockout, and the status.
//
// A fenced source whose standby takes the writes misses revocations too. Its last writes are saved with a token of
// its own, which the cluster secret makes.

// withheld returns an error if the caller may read no data during a lockout.
func (s *Session) withheld() error {
	if s.own || !s.r.fsm.LacksLogins() {
		return s.distrusted()
	}
	return kv.NotApplied(kv.CodeForbidden, "the source demands a login or has another standby, so this one serves no "+
		"data; run sett standby follow with the credentials of the source's administrator, or with --replace")
}

// distrusted returns an error during a lockout if the caller's token is a copy of the source's.
func (s *Session) distrusted() error {
	if s.own || !s.r.fsm.Distrusts(s.hash) {
		return nil
	}
	if s.r.fsm.StandbyPhase() == kv.StandbyFenced {
		return kv.NotApplied(kv.CodeForbidden, "this cluster is fenced, and can't know whether the token %s is still "+
			"valid; use the cluster that takes the writes, or get a token of this one with sett auth recover", s.name)
	}
	if record, _, _ := s.r.fsm.Standby(); record.Stopped != "" {
		return kv.NotApplied(kv.CodeForbidden, "this standby has stopped, and can't know whether the token %s is still "+
			"valid; see sett standby status, or get a token of the standby with sett auth recover", s.name)
	}
	return kv.NotApplied(kv.CodeForbidden, "the source rejects this standby, which can't know whether the token %s is "+
		"still valid; run sett standby follow with the same endpoints and new credentials, or get a token of the "+
		"standby with sett auth recover", s.name)
}

// hasInLockout is like has, and also accepts a distrusted token.
func hasInLockout(permission kv.Permission) func(*Session) error {
	return func(s *Session) error {
		if s.policy.Has(permission) {
			return nil
		}
		return has(permission)(s)
	}
}

// MayInLockout is like May, and also accepts a distrusted token.
func (s *Session) MayInLockout(ctx context.Context, permission kv.Permission) error {
	_, err := s.allow(ctx, hasInLockout(permission))
	return err
}

// allows accepts a caller who may send q. A distrusted token must not name a server that would confirm it. At a
// fenced source it must not lift the fence, which makes it valid again, nor discard the last writes.
func (q StandbyRequest) allows(s *Session) error {
	if !q.Changes {
		return nil
	}
	record, _, _ := s.r.fsm.Standby()
	isNew := func(endpoint string) bool { return !slices.Contains(record.Source.Endpoints, endpoint) }
	if record.Phase == kv.StandbyFenced || slices.ContainsFunc(q.Endpoints, isNew) {
		return has(kv.PermissionAuth)(s)
	}
	return hasInLockout(kv.PermissionAuth)(s)
}
