package settsource

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
)

// maxLeases is the most that a cluster can have.
const maxLeases = 1_000_000

// Source implements role.SettSource.
type Source struct {
	link    *link
	setup   atomic.Pointer[knownSetup]
	leases  atomic.Pointer[knownLeases]
	results atomic.Pointer[resultMark]
	// repeats is set if the last read of the results has brought only known ones.
	repeats atomic.Bool
	// skew is that of the expiry times in the last stored copy. A leader that has stored none takes that of its first
	// journal, and leaves an earlier correction to the next comparison.
	skew atomic.Pointer[time.Duration]
}

var _ role.SettSource = (*Source)(nil)

type knownSetup struct {
	role.Setup
	sum uint64
}

type knownLeases struct {
	all []kv.Lease
	sum uint64
}

// resultMark is the source's cluster time and log index at the start of a complete read of its results.
type resultMark struct{ millis, applied uint64 }

func markOf(m *manifest.Manifest) resultMark {
	return resultMark{uint64(max(m.Time.UnixMilli(), 0)), m.Applied}
}

// Open checks src, and connects to nothing. If clusterID is empty, the first response sets it.
func Open(src kv.StandbySource, clusterID string) (*Source, error) {
	l, err := newLink(src, clusterID)
	if err != nil {
		return nil, kv.NotApplied(kv.CodeInvalidArgument, "%v", err)
	}
	return &Source{link: l}, nil
}

// Close closes the idle connections. A call in flight ends with its context.
func (s *Source) Close() { s.link.transport.CloseIdleConnections() }

// Count implements role.Source.
func (s *Source) Count(ctx context.Context, rev kv.Revision) (uint64, error) {
	h, _, err := s.link.describe(ctx, role.Query{Part: role.PartHead, Revision: rev})
	return h.Keys, err
}

// Setup implements role.Source. Its results share their memory while the setup does not change.
func (s *Source) Setup(ctx context.Context) (role.Setup, error) {
	known := cmp.Or(s.setup.Load(), &knownSetup{})
	_, m, err := s.link.describe(ctx, role.Query{Part: role.PartSetup, Known: known.sum})
	if err != nil {
		return role.Setup{}, err
	}
	if m.Setup != nil {
		sent := restore.SetupOfBackup(m.Setup)
		known = &knownSetup{role.Setup{Access: sent.Access, Settings: sent.Settings, Quotas: sent.Quotas}, m.SetupSum}
		s.setup.Store(known)
	}
	result := known.Setup
	result.NeedsCertificate = s.link.certified.Load()
	return result, nil
}

// Leases implements role.Source.
func (s *Source) Leases(ctx context.Context) (all []kv.Lease, err error) {
	known, same := cmp.Or(s.leases.Load(), &knownLeases{}), false
	var sum uint64
	err = s.link.each(ctx, role.Query{Part: role.PartLeases, Known: known.sum}, func(f *files) error {
		same = known.sum != 0 && f.manifest.SetupSum == known.sum
		for f.Next() {
			if len(all) == maxLeases {
				return kv.Errorf(kv.CodeTooLarge, "the source has more than %d leases", maxLeases)
			}
			e := f.Entry()
			all = append(all, kv.Lease{ID: e.Item.Lease, TTL: e.LeaseTTL, Owner: e.LeaseOwner})
			sum += role.LeaseSum(all[len(all)-1])
		}
		return f.Err()
	})
	if err != nil || same {
		return known.all, err
	}
	slices.SortFunc(all, func(a, b kv.Lease) int { return cmp.Compare(a.ID, b.ID) }) // they arrive in unsigned order
	s.leases.Store(&knownLeases{all, sum})
	return all, nil
}

// Digests implements role.SettSource.
func (s *Source) Digests(ctx context.Context, rev kv.Revision, rate int64, do func(sum []byte) error) error {
	return s.link.each(ctx, role.Query{Part: role.PartDigests, Revision: rev, Known: uint64(rate)}, func(f *files) error {
		entries, err := f.entries()
		for i := 0; i < len(entries) && err == nil; i++ {
			err = do(entries[i].Item.Value)
		}
		return err
	})
}

// Keys implements role.Source. ctx bounds the result too. It begins at the first key, because the node holds the
// history until the end.
func (s *Source) Keys(ctx context.Context, rev kv.Revision, _ string) (kv.Backup, error) {
	f, err := s.link.get(ctx, role.Query{Part: role.PartKeys, Revision: rev})
	if err != nil {
		return nil, err
	}
	return f, nil
}

// Copy implements role.Source. ctx bounds the result too. The node that sends it holds the later history.
func (s *Source) Copy(ctx context.Context) (kv.BackupFiles, error) {
	f, err := s.link.get(ctx, role.Query{Part: role.PartCopy})
	if err != nil {
		return nil, err
	}
	return f, nil
}

// Stored implements role.SettSource.
func (s *Source) Stored(c kv.BackupFiles) {
	if f, ok := c.(*files); ok {
		s.skew.Store(new(f.manifest.Corrections.Skew()))
	}
}

// Results implements role.SettSource.
func (s *Source) Results(ctx context.Context, do func(kv.Revision, []role.Result) error) error {
	var next *resultMark
	last := cmp.Or(s.results.Load(), &resultMark{})
	// The clock of an idle source stands still, so it would send its newest results again and again.
	if s.repeats.Load() {
		q := role.Query{Part: role.PartSetup, Known: cmp.Or(s.setup.Load(), &knownSetup{}).sum}
		if _, m, err := s.link.describe(ctx, q); err != nil || markOf(m) == *last {
			return err
		}
	}
	err := s.link.each(ctx, role.Query{Part: role.PartResults, Known: last.millis}, func(f *files) error {
		next = cmp.Or(next, new(markOf(f.manifest)))
		entries, err := f.entries()
		s.repeats.Store(len(entries) > 0 && *next == *last)
		if err != nil || len(entries) == 0 || *next == *last {
			return err
		}
		some := make([]role.Result, len(entries))
		for i := range entries {
			some[i] = entries[i].Item.Value
		}
		return do(f.Header().Revision, some)
	})
	if err == nil {
		s.results.Store(next)
	}
	return err
}
