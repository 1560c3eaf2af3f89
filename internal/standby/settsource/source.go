package settsource

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/storage/manifest"
	"github.com/settkv/sett/internal/transfer"
	"github.com/settkv/sett/kv"
)

// maxLeases is the most that a cluster can have.
const maxLeases = 1_000_000

// Source implements pair.Source and its optional interfaces.
type Source struct {
	link    *link
	setup   atomic.Pointer[knownSetup]
	leases  atomic.Pointer[knownLeases]
	results atomic.Pointer[resultMark]
	// repeats is set if the last read of the results has brought only known ones.
	repeats atomic.Bool
	// skew is that of the expiry times since the last copy, or nil before the first file with keys.
	skew atomic.Pointer[time.Duration]
}

var (
	_ pair.Source       = (*Source)(nil)
	_ pair.ResultSource = (*Source)(nil)
	_ pair.RoleSource   = (*Source)(nil)
	_ pair.DigestSource = (*Source)(nil)
)

type knownSetup struct {
	pair.Setup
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

// Count implements pair.Source.
func (s *Source) Count(ctx context.Context, rev kv.Revision) (uint64, error) {
	h, _, err := s.link.describe(ctx, pair.Query{Part: pair.PartHead, Revision: rev})
	return h.Keys, err
}

// Setup implements pair.Source. Its results share their memory while the setup does not change.
func (s *Source) Setup(ctx context.Context) (pair.Setup, error) {
	known := cmp.Or(s.setup.Load(), &knownSetup{})
	_, m, err := s.link.describe(ctx, pair.Query{Part: pair.PartSetup, Known: known.sum})
	if err != nil {
		return pair.Setup{}, err
	}
	if m.Setup != nil {
		known = &knownSetup{transfer.SetupOfBackup(m.Setup).Setup, m.SetupSum}
		s.setup.Store(known)
	}
	result := known.Setup
	result.NeedsCertificate = s.link.certified.Load()
	return result, nil
}

// Leases implements pair.Source.
func (s *Source) Leases(ctx context.Context) (all []kv.Lease, err error) {
	known, same := cmp.Or(s.leases.Load(), &knownLeases{}), false
	var sum uint64
	err = s.link.each(ctx, pair.Query{Part: pair.PartLeases, Known: known.sum}, func(f *files) error {
		same = known.sum != 0 && f.manifest.SetupSum == known.sum
		for f.Next() {
			if len(all) == maxLeases {
				return kv.Errorf(kv.CodeTooLarge, "the source has more than %d leases", maxLeases)
			}
			e := f.Entry()
			all = append(all, kv.Lease{ID: e.Item.Lease, TTL: e.LeaseTTL, Owner: e.LeaseOwner})
			sum += pair.LeaseSum(all[len(all)-1])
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

// Digests implements pair.DigestSource.
func (s *Source) Digests(ctx context.Context, rev kv.Revision, rate int64, do func(sum []byte) error) error {
	err := s.link.each(ctx, pair.Query{Part: pair.PartDigests, Revision: rev, Known: uint64(rate)}, func(f *files) error {
		entries, err := f.entries()
		for i := 0; i < len(entries) && err == nil; i++ {
			err = do(entries[i].Item.Value)
		}
		return err
	})
	if errors.Is(err, kv.ErrInvalidArgument) {
		return pair.ErrNoDigests
	}
	return err
}

// Keys implements pair.Source. ctx bounds the result too. It begins at the first key, because the node holds the
// history until the end.
func (s *Source) Keys(ctx context.Context, rev kv.Revision, _ string) (kv.Backup, error) {
	f, err := s.link.get(ctx, pair.Query{Part: pair.PartKeys, Revision: rev})
	if err != nil {
		return nil, err
	}
	return f, nil
}

// Copy implements pair.Source. ctx bounds the result too. The node that sends it holds the later history.
func (s *Source) Copy(ctx context.Context) (kv.BackupFiles, error) {
	f, err := s.link.get(ctx, pair.Query{Part: pair.PartCopy})
	if err != nil {
		return nil, err
	}
	return copied{f, s}, nil
}

// copied notes the skew of a copy once it is complete.
type copied struct {
	*files
	source *Source
}

func (c copied) Next() bool {
	more := c.files.Next()
	if !more && c.Reader.Err() == nil {
		c.source.skew.Store(new(c.manifest.Corrections.Skew()))
	}
	return more
}

// Results implements pair.ResultSource.
func (s *Source) Results(ctx context.Context, do func(kv.Revision, []pair.Result) error) error {
	var next *resultMark
	last := cmp.Or(s.results.Load(), &resultMark{})
	// The clock of an idle source stands still, so it would send its newest results again and again.
	if s.repeats.Load() {
		q := pair.Query{Part: pair.PartSetup, Known: cmp.Or(s.setup.Load(), &knownSetup{}).sum}
		if _, m, err := s.link.describe(ctx, q); err != nil || markOf(m) == *last {
			return err
		}
	}
	err := s.link.each(ctx, pair.Query{Part: pair.PartResults, Known: last.millis}, func(f *files) error {
		next = cmp.Or(next, new(markOf(f.manifest)))
		entries, err := f.entries()
		s.repeats.Store(len(entries) > 0 && *next == *last)
		if err != nil || len(entries) == 0 || *next == *last {
			return err
		}
		some := make([]pair.Result, len(entries))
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
