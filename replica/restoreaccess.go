package replica

import (
	"context"

	format "github.com/settkv/sett/internal/state/command"
	"github.com/settkv/sett/kv"
)

// RestoreWithAccess is Restore, or RestoreExactly if exact is set. Its last command also applies access, so a failure
// has changed neither keys nor users. It needs the permission auth, and that command needs feature level 5.
func (s *Session) RestoreWithAccess(
	ctx context.Context, b kv.BackupFiles, exact bool, access []kv.AccessChange, w *kv.Trace,
) (res kv.Restored, err error) {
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

// restorePermission returns the permission that each command of the session's restore needs.
func (s *Session) restorePermission() kv.Permission {
	if len(s.switchAccess) > 0 {
		return kv.PermissionAuth // it includes snapshots
	}
	return kv.PermissionSnapshots
}
