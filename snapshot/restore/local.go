package restore

import (
	"context"
	"crypto/sha256"
	"time"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// Session is a node's access to its cluster.
type Session interface {
	ChangeAccess(context.Context, kv.AccessChange, kv.Idempotency, *request.Trace) (bool, error)
	SetSettings(context.Context, kv.SettingsChange, *request.Trace) (kv.ClusterSettings, error)
	SetQuota(context.Context, kv.DirectoryQuota, *request.Trace) error
	Restore(ctx context.Context, b kv.BackupFiles, exact bool, access []kv.AccessChange, w *request.Trace) (kv.Restored, error)
	Grant(context.Context, kv.LeaseID, time.Duration, kv.Idempotency, *request.Trace) (kv.Lease, kv.Revision, bool, error)
}

// Local is the cluster of a node in this process. It takes users only while it is offline: its caller then makes the
// switch, by letting clients in.
type Local struct {
	Session Session
	State   State
}

var _ Limiter = Local{}

// Describe implements Destination.
func (l Local) Describe(context.Context, Options) (State, error) { return l.State, nil }

// SetSettings implements Limiter.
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
	if err := c.Check(); err != nil {
		return err
	}
	_, err := l.Session.SetSettings(ctx, c, &request.Trace{})
	return err
}

// ChangeAccess implements setup.Cluster.
func (l Local) ChangeAccess(ctx context.Context, c kv.AccessChange) error {
	_, err := l.Session.ChangeAccess(ctx, c, kv.Idempotency{}, &request.Trace{})
	return err
}

// SetQuota implements Limiter.
func (l Local) SetQuota(ctx context.Context, q kv.DirectoryQuota) error {
	return l.Session.SetQuota(ctx, q, &request.Trace{})
}

// Replace implements Destination.
func (l Local) Replace(ctx context.Context, r Replacement) (kv.Restored, error) {
	if r.Plan.Setup != KeysOnly && !r.Plan.Offline {
		return kv.Restored{}, Usage("a node's own session takes users only while no client can reach it")
	}
	res, err := l.loadKeys(ctx, r.Source, r.Plan)
	if err != nil {
		return res, err
	}
	if err := r.Check(); err != nil {
		return res, err
	}
	users, err := r.Users(ctx)
	if err != nil || users == nil {
		return res, err
	}
	return res, users.Apply(ctx, l)
}

func (l Local) loadKeys(ctx context.Context, from Source, p *Plan) (res kv.Restored, err error) {
	if p.NoKeys && p.To.used() {
		return res, nil
	}
	err = from.Read(ctx, func(b kv.Backup) (err error) {
		if p.NoKeys {
			return l.grantLeases(ctx, b)
		}
		files, ok := b.(kv.BackupFiles)
		if !ok || p.Prefix != "" {
			files = selection{b, p.Keys()}
		}
		res, err = l.Session.Restore(ctx, files, p.KeepRevisions, nil, &request.Trace{})
		if err == nil && p.Prefix != "" && res.Keys == 0 {
			return NoMatch(p.Prefix, "")
		}
		return err
	})
	return res, err
}

// grantLeases copies the leases of a source without keys.
func (l Local) grantLeases(ctx context.Context, b kv.Backup) error {
	for b.Next() {
		e := b.Entry()
		_, _, _, err := l.Session.Grant(ctx, e.Item.Lease, e.LeaseTTL, kv.Idempotency{}, &request.Trace{})
		if err != nil && kv.AsError(err).Reason != kv.ReasonLeaseExists {
			return err
		}
	}
	return b.Err()
}

// selection has those entries of a source that lie in a range.
type selection struct {
	kv.Backup
	keys kv.Range
}

func (s selection) Next() bool {
	for s.Backup.Next() {
		if s.keys.Contains(s.Entry().Item.Key) {
			return true
		}
	}
	return false
}

// SHA256 is the same for all members of an etcd, so that a second takeover of one revision counts as a retry.
func (s selection) SHA256() [sha256.Size]byte { return sha256.Sum256([]byte(s.Header().ClusterID)) }
