package etcd

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/kv"
)

const (
	lookupsInFlight = 32
	// rechecked is the number of known leases that each list looks up again, in turn. A client that chooses its ids can
	// grant one again with another time.
	rechecked = 8
)

// leaseCache has the granted seconds of leases, which etcd's list lacks.
type leaseCache struct {
	mu      sync.Mutex
	seconds map[kv.LeaseID]int64
	next    int // the position in the list of the next lease to recheck
}

// plan forgets the leases that are not listed. It returns the seconds of each listed one, or 0 if it needs a look-up.
func (c *leaseCache) plan(ids []kv.LeaseID) []int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.seconds, func(id kv.LeaseID, _ int64) bool {
		_, listed := slices.BinarySearch(ids, id)
		return !listed
	})
	seconds := make([]int64, len(ids))
	for i, id := range ids {
		seconds[i] = c.seconds[id]
	}
	for range min(rechecked, len(ids)) {
		c.next = (c.next + 1) % len(ids)
		seconds[c.next] = 0
	}
	return seconds
}

// Leases returns the ID and TTL of all leases, by ID. The list is linearizable. It costs a request for each lease that
// is new to the client.
func (c *Client) Leases(ctx context.Context) (all []kv.Lease, err error) {
	var list *pb.LeaseLeasesResponse
	err = c.Do(ctx, func(conn *Conn) (err error) {
		_, err = Newest(ctx, conn)
		if err == nil { // a member lists the leases that it has applied
			list, err = pb.NewLeaseClient(conn).LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	ids := make([]kv.LeaseID, len(list.Leases))
	for i, l := range list.Leases {
		ids[i] = kv.LeaseID(l.ID)
	}
	slices.Sort(ids)
	seconds := c.leases.plan(ids)
	lookups, ctx := errgroup.WithContext(ctx)
	lookups.SetLimit(lookupsInFlight)
	for i, id := range ids {
		if seconds[i] == 0 {
			lookups.Go(func() (err error) {
				seconds[i], err = c.granted(ctx, id)
				return err
			})
		}
	}
	if err := lookups.Wait(); err != nil {
		return nil, err
	}
	for i, id := range ids {
		if seconds[i] > 0 {
			all = append(all, kv.Lease{ID: id, TTL: leaseTTL(seconds[i])})
		}
	}
	return all, nil
}

// granted looks up the granted seconds of a lease. They are 0 if it has ended.
func (c *Client) granted(ctx context.Context, id kv.LeaseID) (int64, error) {
	res, err := pb.NewLeaseClient(c).LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: int64(id)})
	if err != nil {
		return 0, err
	}
	c.leases.mu.Lock()
	defer c.leases.mu.Unlock()
	c.leases.seconds[id] = res.GrantedTTL
	return res.GrantedTTL, nil
}

// leaseTTL returns the nearest time that a lease of Sett can have.
func leaseTTL(seconds int64) time.Duration {
	return max(time.Duration(min(max(seconds, 0), int64(kv.MaxLeaseTTL/time.Second)))*time.Second, kv.MinLeaseTTL)
}
