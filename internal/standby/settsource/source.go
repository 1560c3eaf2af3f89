package settsource

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/transfer"
	"github.com/settkv/sett/kv"
)

// maxLeases is the most that a cluster can have.
const maxLeases = 1_000_000

// Source implements pair.Source and pair.ResultSource.
type Source struct {
	link    *link
	setup   atomic.Pointer[knownSetup]
	results atomic.Pointer[resultMark]
	// skew is that of the expiry times since the last copy, or nil before the first file with keys.
	skew atomic.Pointer[time.Duration]
}

var (
	_ pair.Source       = (*Source)(nil)
	_ pair.ResultSource = (*Source)(nil)
)

type knownSetup struct {
	pair.Setup
	sum uint64
}

// resultMark is the source's cluster time and log index at the start of a complete read of its results.
type resultMark struct{ millis, applied uint64 }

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

// Head implements pair.Source.
func (s *Source) Head(ctx context.Context) (pair.Head, error) {
	h, _, err := s.link.describe(ctx, pair.Query{Part: pair.PartHead})
	return pair.Head{ClusterID: h.ClusterID, Revision: h.Revision, Time: h.CreatedAt}, err
}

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
	err = s.link.each(ctx, pair.Query{Part: pair.PartLeases}, func(f *files) error {
		for f.Next() {
			if len(all) == maxLeases {
				return kv.Errorf(kv.CodeTooLarge, "the source has more than %d leases", maxLeases)
			}
			e := f.Entry()
			all = append(all, kv.Lease{ID: e.Item.Lease, TTL: e.LeaseTTL, Owner: e.LeaseOwner})
		}
		return f.Err()
	})
	slices.SortFunc(all, func(a, b kv.Lease) int { return cmp.Compare(a.ID, b.ID) }) // they arrive in unsigned order
	return all, err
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
	err := s.link.each(ctx, pair.Query{Part: pair.PartResults, Known: last.millis}, func(f *files) error {
		next = cmp.Or(next, &resultMark{uint64(max(f.manifest.Time.UnixMilli(), 0)), f.manifest.Applied})
		entries, err := f.entries()
		// The clock of an idle source stands still, so it sends its newest results again and again.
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
