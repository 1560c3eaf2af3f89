package etcdapi

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

const (
	// minLeaseSeconds is etcd's shortest time to live. A shorter one is raised to it.
	minLeaseSeconds = 2
	// maxRenewals bounds a batch of one stream's renewals.
	maxRenewals = 4096
	// freeRenewals is how many renewals each batch may have. It takes the memory of further ones from an account.
	freeRenewals = 64
	renewalBytes = 128
	// leaseBytes is the memory of a lease in the response of LeaseLeases.
	leaseBytes = 96
)

type leaseService struct {
	pb.UnimplementedLeaseServer
	s *Server
	// renewing has a token for each renewal in flight. Further ones wait in their streams. A burst would otherwise take all
	// slots of the gate, and a rejected renewal ends its stream, whose client then sends a bigger burst.
	renewing chan struct{}
	// batches counts the memory of long batches. If it is full, batches are shorter.
	batches *budget.Account
}

func newLeaseService(s *Server) leaseService {
	return leaseService{
		s: s, renewing: make(chan struct{}, max(1, s.gate.Calls.Capacity()/2)),
		batches: budget.NewAccount(s.gate.Budget.Requests.Capacity() / 4),
	}
}

// renewalBatch has the ids of a stream's requests, in their order.
type renewalBatch struct {
	ids    []int64
	memory budget.Grant
}

// makeRoom reports whether the batch can take another id.
func (b *renewalBatch) makeRoom() bool {
	if int64(len(b.ids)-freeRenewals)*renewalBytes < b.memory.Held() {
		return true
	}
	return len(b.ids) < maxRenewals && b.memory.Grow(freeRenewals*renewalBytes) == nil
}

func seconds(d time.Duration) int64 { return int64(d / time.Second) }

func (ls leaseService) LeaseGrant(ctx context.Context, req *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	if req.GetTTL() > seconds(kv.MaxLeaseTTL) {
		return nil, rpctypes.ErrGRPCLeaseTTLTooLarge
	}
	c := callOf(ctx)
	ttl := max(time.Duration(max(req.GetTTL(), minLeaseSeconds))*time.Second, ls.s.cfg.Options.MinLeaseTTL)
	l, err := c.Session.Grant(ctx, kv.LeaseID(req.GetID()), ttl, kv.Idempotency{})
	if err != nil {
		return nil, err
	}
	return &pb.LeaseGrantResponse{Header: ls.s.header(c.Revision), ID: int64(l.ID), TTL: seconds(l.TTL)}, nil
}

// LeaseRevoke ends a lease and deletes its keys.
func (ls leaseService) LeaseRevoke(ctx context.Context, req *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
	c := callOf(ctx)
	if err := c.Session.Revoke(ctx, kv.LeaseID(req.GetID()), kv.Idempotency{}); err != nil {
		return nil, err
	}
	return &pb.LeaseRevokeResponse{Header: ls.s.header(c.Revision)}, nil
}

// LeaseTimeToLive describes a lease. An unknown one has the TTL -1.
func (ls leaseService) LeaseTimeToLive(ctx context.Context, req *pb.LeaseTimeToLiveRequest) (*pb.LeaseTimeToLiveResponse, error) {
	c := callOf(ctx)
	l, err := c.Session.Lease(ctx, kv.LeaseID(req.GetID()), req.GetKeys())
	resp := &pb.LeaseTimeToLiveResponse{Header: ls.s.header(c.Revision), ID: req.GetID(), TTL: -1}
	if hasReason(err, kv.ReasonNoLease) {
		return resp, nil
	} else if err != nil {
		return nil, err
	}
	// etcd never reports a whole TTL as left, because its clock has nanoseconds. Sett's has milliseconds.
	resp.TTL, resp.GrantedTTL = seconds(l.Remaining-time.Nanosecond), seconds(l.TTL)
	for _, key := range l.Keys {
		resp.Keys = append(resp.Keys, []byte(key))
	}
	return resp, nil
}

// LeaseLeases lists the caller's leases in the order of their expiry.
func (ls leaseService) LeaseLeases(ctx context.Context, _ *pb.LeaseLeasesRequest) (*pb.LeaseLeasesResponse, error) {
	type expiry struct {
		id kv.LeaseID
		at time.Duration // since start
	}
	var all []expiry
	c, start := callOf(ctx), time.Now()
	for after, more := kv.LeaseID(0), true; more; {
		page, further, err := c.Session.Leases(ctx, after, kv.MaxRangeLimit)
		if err == nil {
			err = c.Hold.Keep(int64(len(page)) * leaseBytes)
		}
		if err != nil {
			return nil, err
		}
		elapsed := time.Since(start)
		for i := range page {
			after = page[i].ID
			all = append(all, expiry{after, elapsed + page[i].Remaining})
		}
		more = further
	}
	slices.SortStableFunc(all, func(a, b expiry) int { return cmp.Compare(a.at, b.at) })
	resp := &pb.LeaseLeasesResponse{Header: ls.s.header(c.Revision), Leases: make([]*pb.LeaseStatus, len(all))}
	for i, l := range all {
		resp.Leases[i] = &pb.LeaseStatus{ID: int64(l.id)}
	}
	return resp, nil
}

// LeaseKeepAlive renews leases in batches, and responds in the order of the requests. The TTL 0 makes a client give up its
// lease, so it is sent only for a lease that has ended. Any other failure ends the stream.
func (ls leaseService) LeaseKeepAlive(stream pb.Lease_LeaseKeepAliveServer) error {
	ctx, fail := context.WithCancelCause(stream.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer fail(nil)
	requests, finished := receive(ctx, stream.Recv, fail), make(chan error, 1)
	empty := renewalBatch{memory: budget.Grant{Account: ls.batches}}
	next := empty
	defer next.memory.Release()
	for busy := false; requests != nil || busy || len(next.ids) > 0; {
		if !busy && len(next.ids) > 0 {
			batch := next
			busy, next = true, empty
			running.Go(func() {
				defer batch.memory.Release()
				finished <- ls.renewAll(ctx, batch.ids, stream)
			})
		}
		more := requests
		if !next.makeRoom() {
			more = nil
		}
		select {
		case <-ctx.Done():
			return ls.s.interruption(ctx, context.Cause(ctx))
		case req, open := <-more:
			if open {
				next.ids = append(next.ids, req.GetID())
			} else {
				requests = nil
			}
		case err := <-finished:
			busy = false
			if err != nil {
				return ls.s.interruption(ctx, err)
			}
		}
	}
	return nil
}

type renewal struct {
	ttl      int64
	revision kv.Revision
	err      error
}

// renewAll renews leases concurrently, and sends the responses up to the first failure. It renews each lease once, after all
// requests for it have arrived. etcd's client repeats a request twice a second until it has a response, so a node that renewed
// for each would never catch up after a delay.
func (ls leaseService) renewAll(ctx context.Context, ids []int64, stream pb.Lease_LeaseKeepAliveServer) error {
	ls.s.awaitPromotion(ctx)
	results := map[int64]*renewal{}
	var running sync.WaitGroup
	var failed atomic.Bool
	for _, id := range ids {
		if failed.Load() {
			break
		} else if results[id] != nil {
			continue
		}
		r := new(renewal)
		results[id] = r
		select {
		case ls.renewing <- struct{}{}:
			running.Go(func() {
				*r = ls.renew(ctx, id)
				if r.err != nil {
					failed.Store(true)
				}
				<-ls.renewing
			})
		case <-ctx.Done():
			r.err = context.Cause(ctx)
			failed.Store(true)
		}
	}
	running.Wait()
	for _, id := range ids {
		r := results[id] // only ids after a failed one have none
		if r.err != nil {
			return r.err
		}
		if err := stream.Send(&pb.LeaseKeepAliveResponse{Header: ls.s.header(r.revision), ID: id, TTL: r.ttl}); err != nil {
			return err
		}
	}
	return nil
}

func (ls leaseService) renew(ctx context.Context, id int64) renewal {
	c, err := ls.s.begin(ctx)
	if err != nil {
		return renewal{err: err}
	}
	defer c.End()
	l, err := c.Session.Renew(ctx, kv.LeaseID(id))
	if hasReason(err, kv.ReasonNoLease) {
		return renewal{revision: c.Revision}
	}
	return renewal{seconds(l.TTL), c.Revision, err}
}
