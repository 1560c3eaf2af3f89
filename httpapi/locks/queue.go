// Package locks implements locks, semaphores and elections for all front ends, on top of a gate.Session.
//
// It uses the keys of etcd's concurrency package, so holders of both APIs exclude each other. A lease claims the lock NAME
// by creating the key NAME/ID, attached to itself. The claims form a queue in the order of their create revisions. A
// claim holds the lock if the claims ahead of it are fewer than its own limit and than each of theirs. No claim can
// join ahead of another, so a holder stays one until its key is deleted or loses its lease.
//
// Each function takes the session of a call that has executed nothing yet, and leaves the call's Revision at that of its result.
package locks

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
)

// semaphoreType, followed by the limit, is the content type of a claim whose limit is not 1.
const semaphoreType = "application/vnd.sett.semaphore; limit="

// Key returns the key by which a lease claims a lock.
func Key(name string, lease kv.LeaseID) string { return kv.ClaimKey(name, lease) }

// isClaim reports whether it is a claim of the lock name. The claims of the lock a/b are no claims of a. Neither is
// data such as a/1001, whose name only looks like the id of a lease.
func isClaim(name string, it *kv.Item) bool { return it.Lease != 0 && it.Key == Key(name, it.Lease) }

// attached returns the condition that the key of c has the lease of c.
func attached(c kv.Claim) kv.Cond {
	return kv.Cond{Key: c.Key, Target: kv.CondLease, Op: kv.CmpEqual, Number: uint64(c.Lease)}
}

func limitOf(it *kv.Item) int {
	number, ok := strings.CutPrefix(it.ContentType, semaphoreType)
	if n, err := strconv.Atoi(number); ok && err == nil && n > 1 {
		return n
	}
	return 1
}

// Queue is the state of a lock at a revision. Its claims have no values.
type Queue struct {
	Holders, Waiters []kv.Claim
	Revision         kv.Revision
}

// Read returns the queue of a lock.
func Read(ctx context.Context, s gate.Session, name string) (Queue, error) {
	return read(ctx, s, name, 0)
}

// read returns the queue at rev, or the newest one if rev is 0.
func read(ctx context.Context, s gate.Session, name string, rev kv.Revision) (q Queue, err error) {
	var claims []kv.Claim
	limits := map[string]int{}
	err = s.Step(func(s gate.Session) error {
		sc, err := s.Scan(ctx, kv.Scan{Range: kv.PrefixRange(name + "/"), Prefix: name + "/", Delimiter: "/", KeysOnly: true}, kv.ReadOptions{Revision: rev})
		if err != nil {
			return err
		}
		defer sc.Close()
		for n := 1; sc.Next(); n++ {
			if n > kv.MaxTouchedKeys {
				return kv.Errorf(kv.CodeTooLarge, "more than %d keys begin with the name of the lock and a slash; choose another name", kv.MaxTouchedKeys)
			}
			if it := &sc.Entry().Item; isClaim(name, it) {
				claims = append(claims, kv.Claim{Key: it.Key, Lease: it.Lease, Fence: it.CreateRevision})
				limits[it.Key] = limitOf(it)
			}
		}
		q.Revision = sc.Revision()
		return sc.Err()
	})
	slices.SortStableFunc(claims, func(a, b kv.Claim) int { return cmp.Compare(a.Fence, b.Fence) })
	n := 0
	for limit := kv.MaxLockLimit; n < len(claims); n++ {
		if limit = min(limit, limits[claims[n].Key]); n >= limit {
			break
		}
	}
	q.Holders, q.Waiters = claims[:n:n], claims[n:]
	return q, err
}

// index returns the position of c in list, or -1. A Fence of 0 matches every claim with that key.
func index(list []kv.Claim, c kv.Claim) int {
	return slices.IndexFunc(list, func(o kv.Claim) bool { return o.Key == c.Key && (c.Fence == 0 || o.Fence == c.Fence) })
}

// blockers returns the claims directly ahead of Waiters[i], at most limit of them. It can't hold the lock while all of them exist.
func (q Queue) blockers(i, limit int) []kv.Claim {
	ahead := slices.Concat(q.Holders, q.Waiters[:i])
	return slices.Clone(ahead[max(0, len(ahead)-limit):])
}
