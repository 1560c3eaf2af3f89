package takeover

import (
	"context"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/fsm/backupstream"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/etcdfile"
)

// hasLastChanges reports whether the history has the changes of the newest revision.
func hasLastChanges(info fsm.Info) bool { return info.Revision > max(info.Oldest, 1) }

// fill adds the leases, keys and users of f to b. The backup verifies the keys against the digest.
func fill(ctx context.Context, b *etcdfile.Builder, f *fsm.FSM) (*etcdfile.Snapshot, error) {
	if info := f.Info(); hasLastChanges(info) { // a watch from the newest revision must get its deletions
		changes, err := f.Backups().Open(backupstream.Options{Since: info.Revision - 1})
		if err != nil {
			return nil, err
		}
		if err := add(ctx, b, changes, func(e *kv.BackupEntry) bool { return e.Deleted }); err != nil {
			return nil, err
		}
	}
	data, err := f.Backups().Open(backupstream.Options{Leases: true})
	if err != nil {
		return nil, err
	}
	if err := add(ctx, b, data, func(*kv.BackupEntry) bool { return true }); err != nil {
		return nil, err
	}
	a := f.Access()
	access := kv.AccessState{Enabled: a.Enabled(), Revision: a.Revision(), Policies: a.Policies(), Tokens: a.Tokens()}
	auth, lost := etcdfile.AuthFromSett(access)
	db, err := b.Finish(auth)
	if err == nil {
		db.Notes = append(db.Notes, lost...)
	}
	return db, err
}

// add adds the wanted entries of a backup, and closes it.
func add(ctx context.Context, b *etcdfile.Builder, from kv.Backup, wanted func(*kv.BackupEntry) bool) error {
	defer from.Close()
	for from.Next() {
		err := ctx.Err()
		if err == nil && wanted(from.Entry()) {
			err = b.Add(from.Entry())
		}
		if err != nil {
			return err
		}
	}
	return from.Err()
}
