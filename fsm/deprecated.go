package fsm

import (
	"context"
	"time"

	"github.com/settkv/sett/internal/base/budget"
	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/state/backupstream"
	"github.com/settkv/sett/internal/storage/manifest"
	"github.com/settkv/sett/kv"
)

// Elapsed returns the cluster time.
//
// Deprecated: Use ClusterTime.
func (f *FSM) Elapsed() (now time.Time, ok bool) { return f.ClusterTime() }

// Hear sets this node's clock.
//
// Deprecated: Use ObserveLeaderTime.
func (f *FSM) Hear(stamp uint64, asked time.Time) { f.ObserveLeaderTime(stamp, asked) }

// DeletedBytes estimates the size in bytes of the commit that applies tx.
//
// Deprecated: Use Cost.
func (f *FSM) DeletedBytes(tx kv.Txn) (int64, error) {
	c, err := f.Cost(tx, 0)
	return c.DiskBytes, err
}

// Backup starts a backup of the revision q.Revision; 0 means the newest. If q.Since is not 0, it has only the changes
// after that revision. node is the name for the header.
//
// Deprecated: Use Backups in this module, and replica.Session.Backup in others.
func (f *FSM) Backup(q kv.BackupQuery, node string) (kv.Backup, error) {
	return f.BackupWithin(q, node, nil)
}

// BackupWithin is like Backup, and h admits the values.
//
// Deprecated: Use Backups.
func (f *FSM) BackupWithin(q kv.BackupQuery, node string, h *budget.Hold) (kv.Backup, error) {
	s, err := f.backups.Open(backupstream.Options{Node: node, Memory: h, Revision: q.Revision, Since: q.Since})
	return s.Backup, err
}

// BackupWithLeases starts a full backup of the newest revision that begins with all leases.
//
// Deprecated: Use Backups in this module, and replica.Session.WholeBackup in others.
func (f *FSM) BackupWithLeases(node string, h *budget.Hold) (kv.Backup, error) {
	s, err := f.backups.Open(backupstream.Options{Node: node, Memory: h, Leases: true})
	return s.Backup, err
}

// KeysFrom returns the keys of the newest revision from start on.
//
// Deprecated: Use Backups.
func (f *FSM) KeysFrom(start string) (kv.Backup, error) {
	s, err := f.backups.Open(backupstream.Options{Start: start})
	return s.Backup, err
}

// Journal starts a backup of every change after revision since. more reports whether it ends before the newest one.
//
// Deprecated: Use Backups.
func (f *FSM) Journal(since kv.Revision, node string) (b manifest.Backup, more bool, err error) {
	s, err := f.backups.Open(backupstream.Options{Node: node, Since: since, Journal: true})
	return s.WithManifest(), s.More, err
}

// Manifest returns the manifest of an open full backup.
//
// Deprecated: Use Backups.
func (f *FSM) Manifest(b kv.Backup) (manifest.Manifest, error) { return f.backups.Manifest(b) }

// Supply returns the files that a standby has asked for.
//
// Deprecated: Use Backups.
func (f *FSM) Supply(q pair.Query, node string, h *budget.Hold) *Supplier {
	return &Supplier{f.backups.Series(q, node, h)}
}

// Supplier opens the files that a standby has asked for, one after another.
//
// Deprecated: Use FSM.Backups.
type Supplier struct{ series *backupstream.Series }

// Next opens the next file, which the caller must close. more reports whether another one is ready.
func (s *Supplier) Next(ctx context.Context) (b manifest.Backup, more bool, err error) {
	file, err := s.series.Next(ctx)
	return file.WithManifest(), file.More, err
}
