package replica

import (
	"context"
	"slices"

	"github.com/settkv/sett/fsm/backupstream"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// WholeBackupAt returns a backup of the newest revision that begins with all leases, and the tokens and policies.
// Password hashes can be attacked offline, so the caller needs the permission auth if any token has one. With kv.Stale
// it needs no quorum. ctx bounds only the start. The caller must close the backup.
func (s *Session) WholeBackupAt(
	ctx context.Context, level kv.Consistency, w *request.Trace,
) (kv.Backup, kv.AccessState, error) {
	if err := s.prepareBackup(ctx, kv.BackupQuery{ReadOptions: kv.ReadOptions{Consistency: level}}, w); err != nil {
		return nil, kv.AccessState{}, err
	}
	b, err := s.r.fsm.Backups().Open(backupstream.Options{
		Node: s.r.cfg.ID, Memory: CallOf(ctx).Hold, Leases: true,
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
