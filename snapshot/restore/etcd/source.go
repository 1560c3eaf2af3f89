package etcd

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/etcdfile"
)

// bounds are the highest limits that a cluster can have.
var bounds = kv.ClusterSettings{MaxKeyBytes: kv.MaxKeyBytesBound, MaxValueBytes: kv.MaxValueBytesBound}

// store is the data of etcd at one revision.
type store interface {
	// next returns the next key in order, and nil at the end.
	next() (*mvccpb.KeyValue, error)
	// ttl returns the granted seconds of a key's lease that was not listed. ok is false if the key refers to a lease that
	// etcd has lost. etcd keeps such a key forever.
	ttl(item *mvccpb.KeyValue) (seconds int64, ok bool, err error)
	// newest returns the revision that etcd has reached by now.
	newest() (kv.Revision, error)
	close()
}

// Source is the data of etcd. It implements [kv.Backup]: the keys come in their order, followed by the leases without keys.
// The caller must close it.
type Source struct {
	// SkipInvalid, if not nil, gets the error of each key that is too large or corrupt, and the iteration goes on.
	SkipInvalid func(error)
	// Keys selects the keys. The zero value selects all.
	Keys kv.Range

	store  store
	limits kv.ClusterSettings
	header kv.BackupHeader
	leases map[kv.LeaseID]lease
	auth   etcdfile.Auth
	entry  kv.BackupEntry
	// keyless lists the leases that are left after the last key. ended reports that the last key was read.
	keyless []kv.LeaseID
	ended   bool
	err     error
}

type lease struct {
	seconds int64
	hasKeys bool
}

func newSource(s store, limits kv.ClusterSettings) *Source {
	header := kv.BackupHeader{ClusterID: "etcd", Node: "etcd", CreatedAt: time.Now().UTC()}
	return &Source{store: s, limits: limits, header: header, leases: map[kv.LeaseID]lease{}}
}

// Header returns the header, whose revision is etcd's.
func (s *Source) Header() kv.BackupHeader { return s.header }

// Auth returns etcd's users, with their password hashes, and its roles.
func (s *Source) Auth() etcdfile.Auth { return s.auth }

// Entry returns the current entry.
func (s *Source) Entry() *kv.BackupEntry { return &s.entry }

// Err returns the error that ended the iteration, or nil at the end of the data.
func (s *Source) Err() error { return s.err }

// Close releases the connections or the files.
func (s *Source) Close() { s.store.close() }

// Leases returns the number of leases. It is complete at the end of the data.
func (s *Source) Leases() int { return len(s.leases) }

// Newest returns the revision that etcd has reached by now. If that is above the header's, the Source lacks writes.
func (s *Source) Newest() (kv.Revision, error) { return s.store.newest() }

// Next moves to the next entry and reports whether there is one.
func (s *Source) Next() bool {
	if s.err != nil {
		return false
	}
	for !s.ended {
		var item *mvccpb.KeyValue
		item, s.err = s.store.next()
		switch {
		case s.err != nil:
			return false
		case item == nil:
			s.ended = true
			hasKeys := func(id kv.LeaseID) bool { return s.leases[id].hasKeys }
			s.keyless = slices.DeleteFunc(slices.Sorted(maps.Keys(s.leases)), hasKeys)
		case !s.Keys.Contains(string(item.Key)):
		case s.SkipInvalid != nil && s.check(item) != nil:
			s.SkipInvalid(s.check(item))
		default:
			s.err = s.take(item)
			return s.err == nil
		}
	}
	if len(s.keyless) == 0 {
		return false
	}
	s.entry = kv.BackupEntry{}
	s.attach(s.keyless[0])
	s.keyless = s.keyless[1:]
	return true
}

// Item converts a key of etcd, without its lease.
func Item(item *mvccpb.KeyValue) kv.Item {
	return kv.Item{
		Key: string(item.Key), Value: item.Value, Version: uint64(item.Version),
		CreateRevision: kv.Revision(item.CreateRevision), ModRevision: kv.Revision(item.ModRevision),
	}
}

// take makes a key the current entry.
func (s *Source) take(item *mvccpb.KeyValue) error {
	if err := s.check(item); err != nil {
		return err
	}
	s.entry = kv.BackupEntry{Item: Item(item)}
	id := kv.LeaseID(item.Lease)
	if id == 0 {
		return nil
	}
	l, ok := s.leases[id]
	if !ok {
		var err error
		l.seconds, ok, err = s.store.ttl(item)
		if err != nil || !ok {
			return err
		}
	}
	s.leases[id] = lease{l.seconds, true}
	s.attach(id)
	return nil
}

func (s *Source) attach(id kv.LeaseID) {
	s.entry.Item.Lease, s.entry.LeaseTTL = id, leaseTTL(s.leases[id].seconds)
}

// check returns an error if clients could not write the key to the cluster, or if it is not a valid next key.
func (s *Source) check(item *mvccpb.KeyValue) error {
	for _, part := range []struct {
		name               string
		size, limit, bound uint64
	}{
		{"key", uint64(len(item.Key)), s.limits.MaxKeyBytes, kv.MaxKeyBytesBound},
		{"value", uint64(len(item.Value)), s.limits.MaxValueBytes, kv.MaxValueBytesBound},
	} {
		if part.size <= part.limit {
			continue
		}
		advice := fmt.Sprintf("raise it with sett settings set max-%s-bytes %d", part.name, part.size)
		if part.size > part.bound {
			advice = fmt.Sprintf("it can't be raised above %d, so delete the key in etcd", part.bound)
		}
		return kv.NotApplied(kv.CodeTooLarge, "etcd's key %.100q has a %s of %d bytes, and the cluster's max-%[2]s-bytes is %[4]d; %s",
			item.Key, part.name, part.size, part.limit, advice)
	}
	if len(item.Key) == 0 || item.Version < 1 || item.CreateRevision < 1 || item.CreateRevision > item.ModRevision || kv.Revision(item.ModRevision) > s.header.Revision {
		return fmt.Errorf("etcd's data is corrupt: the key %.100q has version %d and the revisions %d and %d, in data of revision %d",
			item.Key, item.Version, item.CreateRevision, item.ModRevision, s.header.Revision)
	}
	return nil
}
