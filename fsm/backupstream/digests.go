package backupstream

import (
	"context"
	"time"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// digest returns the next file of the part digests. The first one is empty, so that the response begins at once.
func (s *Series) digest(ctx context.Context) (Stream, error) {
	if s.keys == nil {
		b, err := s.full()
		if err != nil {
			return b, err
		}
		s.keys = b
		return Stream{Backup: &listedBackup{header: b.Header()}, More: true}, nil
	}
	began := time.Now()
	d, err := role.NextDigest(s.keys)
	if err != nil {
		return Stream{}, err
	}
	s.memory.Drop()
	if d.Full { // the link does not slow this read down
		pause := role.DigestBytes * uint64(time.Second) / max(s.q.Known, role.DigestBytes)
		wait.For(ctx, time.Duration(pause)-time.Since(began))
	}
	h := s.keys.Header()
	it := kv.Item{Key: "digest", Value: d.Sum, CreateRevision: h.Revision, ModRevision: h.Revision, Version: 1}
	return Stream{Backup: &listedBackup{header: h, entries: []kv.BackupEntry{{Item: it}}}, More: d.Keys > 0}, ctx.Err()
}

// leases returns the file of the part leases.
func (s *Series) leases(ctx context.Context) (Stream, error) {
	im, err := s.o.r.ImageAt(0)
	if err != nil {
		return Stream{}, err
	}
	var sum uint64
	err = im.EachLease(0, func(id kv.LeaseID, l *mvcc.Lease) bool {
		sum += role.LeaseSum(kv.Lease{ID: id, TTL: time.Duration(l.TTL) * time.Millisecond, Owner: l.Owner})
		return s.q.Known != 0
	})
	im.Close()
	if err != nil {
		return Stream{}, s.o.r.FailIfCorrupt(err)
	}
	if s.q.Known == 0 || sum != s.q.Known {
		return s.full()
	}
	b, err := s.withoutKeys(ctx)
	b.Manifest.SetupSum = sum
	return b, err
}
