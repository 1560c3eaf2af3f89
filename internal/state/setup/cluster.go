package setup

import (
	"context"

	"github.com/settkv/sett/kv"
)

// Cluster receives a setup. The Go client is one.
type Cluster interface {
	ChangeAccess(context.Context, kv.AccessChange) error
	SetSettings(context.Context, kv.ClusterSettings) error
	SetQuota(context.Context, kv.DirectoryQuota) error
}

// Session is a node's own access to its cluster.
type Session interface {
	ChangeAccess(context.Context, kv.AccessChange, kv.Idempotency, *kv.Trace) (bool, error)
	SetSettings(context.Context, kv.SettingsChange, *kv.Trace) (kv.ClusterSettings, error)
	SetQuota(context.Context, kv.DirectoryQuota, *kv.Trace) error
}

// Local is the Cluster of a node in this process.
type Local struct{ Session Session }

// ChangeAccess implements Cluster.
func (l Local) ChangeAccess(ctx context.Context, c kv.AccessChange) error {
	_, err := l.Session.ChangeAccess(ctx, c, kv.Idempotency{}, &kv.Trace{})
	return err
}

// SetQuota implements Cluster.
func (l Local) SetQuota(ctx context.Context, q kv.DirectoryQuota) error {
	return l.Session.SetQuota(ctx, q, &kv.Trace{})
}

// SetSettings implements Cluster.
func (l Local) SetSettings(ctx context.Context, to kv.ClusterSettings) error {
	c := kv.SettingsChange{
		HistoryRetention: &to.HistoryRetention, HistoryRetentionBytes: &to.HistoryRetentionBytes,
		MaxKeyBytes: &to.MaxKeyBytes, MaxValueBytes: &to.MaxValueBytes, MaxRequestBytes: &to.MaxRequestBytes,
		UndoWindow: &to.UndoWindow,
	}
	if to.MaxRevisionKeys != 0 { // an upgraded cluster may lack these two
		c.MaxRevisionKeys = &to.MaxRevisionKeys
	}
	if to.UndoWindowBytes != 0 {
		c.UndoWindowBytes = &to.UndoWindowBytes
	}
	_, err := l.Session.SetSettings(ctx, c, &kv.Trace{})
	return err
}
