package replica

import (
	"context"
	"slices"

	"github.com/settkv/sett/internal/base/backend"
	"github.com/settkv/sett/internal/state/backupstream"
	"github.com/settkv/sett/kv"
)

// WholeBackup returns a backup of the newest revision that begins with all leases, and the tokens and policies. Password hashes
// can be attacked offline, so the caller needs the permission auth if any token has one. ctx bounds only the start. The caller
// must close the backup.
func (s *Session) WholeBackup(ctx context.Context, w *kv.Trace) (kv.Backup, kv.AccessState, error) {
	return s.WholeBackupAt(ctx, kv.Linearizable, w)
}

// WholeBackupAt is WholeBackup at a level of consistency. With kv.Stale it needs no quorum.
func (s *Session) WholeBackupAt(
	ctx context.Context, level kv.Consistency, w *kv.Trace,
) (kv.Backup, kv.AccessState, error) {
	if err := s.prepare(ctx, has(kv.PermissionSnapshots), kv.ReadOptions{Consistency: level}, w); err != nil {
		return nil, kv.AccessState{}, err
	}
	b, err := s.r.fsm.Backups().Open(backupstream.Options{
		Node: s.r.cfg.ID, Memory: backend.CallOf(ctx).Hold, Leases: true,
	})
	if err != nil {
		return nil, kv.AccessState{}, err
	}
	access, allowed := stateOf(s.r.fsm.Access()), has(kv.PermissionSnapshots)
	if slices.ContainsFunc(access.Tokens, func(t kv.Token) bool { return t.Password != "" }) {
		allowed = seesPasswords
	}
	now, err := s.allow(ctx, allowed)
	if err != nil {
		b.Close()
		return nil, kv.AccessState{}, err
	}
	return &guardedBackup{s.r.skew().shownBackup(b), guard{session: now, allowed: allowed}}, access, nil
}

func seesPasswords(s *Session) error {
	if s.policy.Has(kv.PermissionAuth) {
		return nil
	}
	return kv.NotApplied(kv.CodeForbidden, "a snapshot for etcd has the users' password hashes, so the token %s needs the permission auth "+
		"(the role root); sett snapshot save needs only the permission snapshots", s.name)
}
