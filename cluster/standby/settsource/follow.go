package settsource

import (
	"cmp"
	"context"
	"fmt"
	"sort"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
)

// maxSpan is above the number of revisions in a journal, unless the source has skipped some in a recovery.
const maxSpan = 1 << 19

// Follow implements role.Source. After a broken stream, the next call begins at another endpoint.
func (s *Source) Follow(ctx context.Context, after kv.Revision, do func(role.Revision) error) error {
	var setup uint64 // SetupSum of the last revision
	err := s.link.each(ctx, role.Query{Part: role.PartChanges, Revision: after}, func(f *files) error {
		entries, err := s.journal(f, after)
		for ; err == nil && after < f.Header().Revision; after++ {
			r := revisionOf(after+1, entries, f.manifest)
			r.NewSetup, setup = setup != f.manifest.SetupSum, f.manifest.SetupSum
			entries = entries[len(r.Changes):]
			err = do(r)
		}
		return err
	})
	return cmp.Or[error](ctx.Err(), err, kv.Errorf(kv.CodeNotReady, "the source has ended the stream of its changes"))
}

// journal returns the entries of the current file, which must continue the revision after.
func (s *Source) journal(f *files, after kv.Revision) ([]kv.BackupEntry, error) {
	h, skew := f.Header(), f.manifest.Corrections.Skew()
	s.skew.CompareAndSwap(nil, &skew)
	switch was := *s.skew.Load(); {
	case h.Base != after:
		return nil, f.response.broken(fmt.Errorf("a journal continues revision %d instead of %d", h.Base, after))
	case h.Revision-after > maxSpan:
		return nil, fmt.Errorf("%w: it has skipped from revision %d to %d", role.ErrGap, after, h.Revision)
	case skew != was:
		return nil, fmt.Errorf("%w: a correction of its clock has moved all expiry times by %v", role.ErrGap, skew-was)
	}
	return f.entries()
}

// revisionOf returns the revision rev of a journal. Its changes, if it has any, are the first entries.
func revisionOf(rev kv.Revision, entries []kv.BackupEntry, m *manifest.Manifest) role.Revision {
	n := sort.Search(len(entries), func(i int) bool { return entries[i].Item.ModRevision > rev })
	r := role.Revision{Number: rev, Changes: entries[:n:n]}
	if by, ok := m.Authors.Of(rev); ok && n > 0 {
		r.By, r.Expired = kv.Attribution{Author: by.Name, Cause: by.Cause}, by.Expiry
	}
	if i := sort.Search(len(m.Ticks), func(i int) bool { return m.Ticks[i].From > rev }); i > 0 {
		r.By.Time = m.Corrections.TimeOfDay(time.UnixMilli(int64(m.Ticks[i-1].Millis)).UTC())
	}
	return r
}
