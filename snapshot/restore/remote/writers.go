package remote

// A bulk load has no conditions, so the restore of a prefix looks for other writers afterwards. That needs only the
// permission to read. If the history of the range has exactly the restore's own changes, nobody else has written.
// Otherwise a second comparison decides whether the result is a mixture.
//
// For example, the restore puts 50 jobs and shop/total, and the history has 52 puts and a delete. A worker has finished
// another job, which the second comparison finds missing.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// clockError bounds the error of run.now, which a response's delay causes.
const clockError = time.Second

// errMixed says that a restored range has changes of other clients.
var errMixed = errors.New("other clients wrote to the prefix meanwhile, so it mixes their data with the backup")

// writes counts the changes of a range, without the claims of locks.
type writes struct{ puts, deletes, expiries uint64 }

// checkWriters reports the writes of others between the revision of the comparison and that of the last change.
func (r *run) checkWriters(ctx context.Context, compared kv.Revision) error {
	own := writes{puts: r.result.Added + r.result.Changed, deletes: r.result.Deleted}
	all, whole := r.countWrites(ctx, compared)
	if whole && all == own && !r.expiring {
		return nil
	}
	n, first, err := r.countDifferences(ctx, r.result.Revision)
	if errors.Is(err, kv.ErrCompacted) {
		n, first, err = r.countDifferences(ctx, 0)
	}
	switch {
	case err != nil:
		return fmt.Errorf("the keys were restored, but the check for other writers failed: %w", err)
	case n > 0:
		return fmt.Errorf("%w: %d keys differ, such as %.200q; stop all writers and workers, and run the command again",
			errMixed, n, first)
	case all.puts > own.puts || all.deletes > own.deletes:
		r.result.Note(fmt.Sprintf("other clients wrote to the prefix meanwhile, and none of those changes remains; "+
			"sett changes %d..%d lists them; stop all writers and workers before a restore", compared+1, r.result.Revision))
	}
	return nil
}

// countWrites reads the history after a revision. whole is false if a part of it is compacted or unreadable.
func (r *run) countWrites(ctx context.Context, after kv.Revision) (n writes, whole bool) {
	q := kv.ChangesQuery{Limit: kv.MaxRangeLimit}
	q.Selection = kv.Selection{From: after + 1, To: r.result.Revision, Prefixes: []string{r.Options.Prefix}}
	for q.To >= q.From {
		page, err := r.Client.Changes(ctx, q)
		if err != nil || page.OldestRevision > after {
			return n, false
		}
		for _, s := range page.Revisions {
			switch {
			case s.Cause == kv.CauseRestore:
				return n, false
			case s.OnlyClaims:
			case s.Cause == kv.CauseLeaseEnd:
				n.expiries += s.Count()
			default:
				n = writes{n.puts + s.Created + s.Updated, n.deletes + s.Deleted, n.expiries + s.Expired}
			}
		}
		q.To = page.Next
	}
	return n, true
}

// countDifferences compares the range at a revision with the source, and names the first key that a client has changed.
func (r *run) countDifferences(ctx context.Context, at kv.Revision) (n uint64, first string, err error) {
	o := client.ScanOptions{ReadOptions: kv.ReadOptions{Revision: at}}
	err = r.join(ctx, o, func(e *Entry, live *kv.Item) error {
		switch {
		case e.Differ(live, time.Time{}) == Same:
		case live == nil && (e.Lease != 0 || e.Expired(r.now().Add(clockError))):
		case live != nil && e.Lease != 0 && e.SameContent(live): // it has an expiry in place of its lease
		default:
			n, first = n+1, cmp.Or(first, e.Key)
		}
		return nil
	})
	return n, first, err
}
