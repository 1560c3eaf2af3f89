package gate

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/etcdfile"
)

const (
	// maxEtcdSnapshots bounds the snapshots for etcd that a node has at once, because each is a copy of the data on its disk.
	maxEtcdSnapshots = 2
	// etcdSnapshotStall is how long a client may take no data before it loses its snapshot.
	etcdSnapshotStall = 2 * time.Minute
)

// EtcdSnapshot is a snapshot in etcd's format. It is valid until its call ends.
type EtcdSnapshot struct {
	*etcdfile.Snapshot
	c    *Call
	free func() // idempotent
}

// EtcdSnapshot copies the newest revision to this node's disk, and writes the audit record before it returns. It logs what etcd
// can't hold. ctx bounds only the start. With kv.Stale it needs no quorum.
func (s Session) EtcdSnapshot(ctx context.Context, level kv.Consistency) (*EtcdSnapshot, error) {
	c, snap := s.c, &EtcdSnapshot{c: s.c}
	err := s.read("", nil, func() error {
		c.Audited = true
		return snap.build(c.bound(ctx), level)
	})
	if err != nil {
		return nil, err
	}
	if len(snap.Notes) > 0 {
		c.g.cfg.Logger.Warn("a snapshot for etcd differs from the data", "request_id", c.ID, "revision", c.Revision, "differences", snap.Notes)
	}
	c.audit()
	return snap, nil
}

func (e *EtcdSnapshot) build(ctx context.Context, level kv.Consistency) error {
	c, g := e.c, e.c.g
	if err := c.ops.May(ctx, kv.PermissionSnapshots); err != nil { // before the call takes a turn
		return err
	}
	select {
	case g.etcdSnapshots <- struct{}{}:
	default:
		return kv.Errorf(kv.CodeOverloaded, "this node is already sending %d snapshots for etcd; retry later, or use another node", maxEtcdSnapshots)
	}
	leave := sync.OnceFunc(func() { <-g.etcdSnapshots })
	c.cleanup = append(c.cleanup, leave)
	data, access, err := c.replica.WholeBackupAt(ctx, level, &c.Trace)
	if err != nil {
		return err
	}
	defer data.Close()
	c.Revision = data.Header().Revision
	now, err := g.cfg.Store.Now(ctx)
	if err != nil {
		return err
	}
	b, err := etcdfile.NewBuilder(data.Header(), now, g.cfg.Scratch)
	if err != nil {
		return err
	}
	e.free = func() { b.Close(); leave() }
	c.cleanup = append(c.cleanup, b.Close)
	if err := c.streamFrom(b, etcdfile.MemoryBytes); err != nil {
		return err
	}
	if err := e.addDeletions(ctx, b); err != nil {
		return err
	}
	if err := e.add(b, data, false); err != nil {
		return err
	}
	auth, lost := etcdfile.AuthFromSett(access)
	if e.Snapshot, err = b.Finish(auth); err == nil {
		e.Notes = append(e.Notes, lost...)
	}
	return err
}

// addDeletions adds the deletions of the snapshot's revision. etcd lets a watch begin at that revision, which must not miss them.
func (e *EtcdSnapshot) addDeletions(ctx context.Context, b *etcdfile.Builder) error {
	rev := e.c.Revision
	if rev <= 1 {
		return nil
	}
	applied := kv.ReadOptions{Revision: rev, Consistency: kv.Stale} // this node has just read that revision
	last, err := e.c.ops.Backup(ctx, kv.BackupQuery{Since: rev - 1, ReadOptions: applied}, &request.Trace{})
	if errors.Is(err, kv.ErrCompacted) {
		return nil
	} else if err != nil {
		return err
	}
	defer last.Close()
	return e.add(b, last, true)
}

// add adds either the deletions of from, or its other entries.
func (e *EtcdSnapshot) add(b *etcdfile.Builder, from kv.Backup, deletions bool) error {
	defer e.c.Hold.Drop()
	for from.Next() {
		err := cmp.Or(e.c.ctx.Err(), e.c.g.Stopping())
		if err == nil && from.Entry().Deleted == deletions {
			err = b.Add(from.Entry())
		}
		if err != nil {
			return err
		}
	}
	return from.Err()
}

// Write writes the file as etcdfile.Snapshot does. It fails when the gate drains, or after w has stalled.
func (e *EtcdSnapshot) Write(w io.Writer) error {
	stall := time.AfterFunc(etcdSnapshotStall, e.free)
	defer stall.Stop()
	return e.Snapshot.Write(writerFunc(func(p []byte) (int, error) {
		if !stall.Reset(etcdSnapshotStall) {
			return 0, kv.Errorf(kv.CodeTimeout, "the client took no data of the snapshot for %v; request a new one", etcdSnapshotStall)
		}
		err := e.c.g.Stopping()
		if err == nil && !e.c.Metered {
			err = e.c.Sending(len(p))
		}
		if err != nil {
			return 0, err
		}
		return w.Write(p)
	}))
}

type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }
