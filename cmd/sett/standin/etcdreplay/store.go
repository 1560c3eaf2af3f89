package etcdreplay

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore/etcd"
)

// maxLeaseSeconds is the longest time that etcd grants.
const maxLeaseSeconds = 9_000_000_000

var (
	errVersions = errors.New("some versions of etcd reject the request, and others apply it")
	errUnknown  = errors.New("etcd 3.4 to 3.7 have no such request")
)

// Store is the data of one member of etcd.
type Store struct {
	etcd.State
	// items has the live keys that the requests touch. A value is missing unless a request reads it.
	items map[string]*mvccpb.KeyValue
	sums  checksums
	// unchecked is set during an alarm that a request has raised. Older releases check no permission then.
	unchecked bool
}

// Load prepares a store for requests. It takes over the state of a database, whose changes history must list.
func Load(
	state etcd.State, requests []*pb.InternalRaftRequest, history func(func(etcd.Change)) error,
) (*Store, error) {
	s := &Store{State: state, items: map[string]*mvccpb.KeyValue{}, sums: newChecksums(state.Revision)}
	s.Changed = map[string]*mvccpb.KeyValue{}
	needed := needsOf(requests)
	err := history(func(c etcd.Change) {
		s.sums.change(c.Key, c.Item)
		if c.Revision >= s.Compacted {
			s.sums.mark(c.Revision)
		}
		if c.Item == nil || !needed.keys.contain(c.Key) && !needed.leases[c.Item.Lease] {
			delete(s.items, c.Key)
			return
		}
		if !needed.values.contain(c.Key) {
			c.Item.Value = nil
		}
		s.items[c.Key] = c.Item
	})
	s.sums.mark(s.Revision)
	return s, err
}

// Apply applies the next of the requests that Load has got. A request that etcd rejects is no error.
func (s *Store) Apply(ctx context.Context, r *pb.InternalRaftRequest) error {
	switch {
	case len(r.ProtoReflect().GetUnknown()) > 0:
		return errUnknown
	case r.Alarm != nil:
		return s.alarm(r.Alarm)
	}
	caller := s.callerOf(r.Header)
	switch txn := txnOf(r); {
	case changesUsers(r) && caller.admin:
		return s.administer(ctx, r)
	case changesUsers(r):
		return s.denied()
	case s.raised(pb.AlarmType_CORRUPT):
	case txn != nil:
		if r.Put == nil || s.mayPut(caller, r.Put) {
			return s.transact(caller, txn)
		}
	case r.Compaction != nil:
		if rev := r.Compaction.Revision; rev > 0 && kv.Revision(rev) <= s.Revision {
			s.Compacted = max(s.Compacted, kv.Revision(rev))
		}
	case r.LeaseGrant != nil:
		s.grant(r.LeaseGrant)
	case r.LeaseRevoke != nil:
		return s.revoke(caller, r.LeaseRevoke.ID)
	}
	return nil
}

// denied returns the result of Apply for a request without permission.
func (s *Store) denied() error {
	if s.unchecked {
		return errVersions
	}
	return nil
}

func (s *Store) raised(kind pb.AlarmType) bool { return len(s.Alarmed(kind)) > 0 }

func (s *Store) alarm(r *pb.AlarmRequest) error {
	a, raise := etcd.Alarm{Type: r.Alarm, Member: r.MemberID}, r.Action == pb.AlarmRequest_ACTIVATE
	switch {
	case r.Alarm == pb.AlarmType_NONE, !raise && r.Action != pb.AlarmRequest_DEACTIVATE, s.Alarms[a] == raise:
	case len(s.Alarms) > len(s.Alarmed(r.Alarm)): // older releases then forget the alarm of the other type
		return errVersions
	case raise:
		s.unchecked = s.unchecked || len(s.Alarms) == 0
		s.Alarms[a] = true
	default:
		delete(s.Alarms, a)
		s.unchecked = s.unchecked && len(s.Alarms) > 0
	}
	return nil
}

func (s *Store) hasLease(id int64) bool {
	_, ok := s.Leases[kv.LeaseID(id)]
	return ok
}

func (s *Store) grant(r *pb.LeaseGrantRequest) {
	if r.ID != 0 && r.TTL <= maxLeaseSeconds && !s.hasLease(r.ID) && !s.raised(pb.AlarmType_NOSPACE) {
		s.Leases[kv.LeaseID(r.ID)] = r.TTL
	}
}

func (s *Store) revoke(c caller, id int64) error {
	if !s.mayUseLease(c, id) {
		return s.denied()
	}
	keys := s.attached(id)
	if len(keys) > 0 && !c.unlimited && c.admin { // its login is older than the last change of a user
		return errVersions
	}
	for _, key := range keys {
		s.set(key, nil)
	}
	if len(keys) > 0 {
		s.endRevision()
	}
	delete(s.Leases, kv.LeaseID(id))
	return nil
}

// attached returns the keys of a lease.
func (s *Store) attached(id int64) (keys []string) {
	if !s.hasLease(id) {
		return nil
	}
	for key, item := range s.items {
		if item.Lease == id {
			keys = append(keys, key)
		}
	}
	return keys
}

// set writes a key in the next revision, or deletes the key if item is nil.
func (s *Store) set(key string, item *mvccpb.KeyValue) {
	s.sums.change(key, item)
	s.Changed[key], s.items[key] = item, item
	if item == nil {
		delete(s.items, key)
	}
}

func (s *Store) endRevision() {
	s.Revision++
	s.sums.mark(s.Revision)
}
