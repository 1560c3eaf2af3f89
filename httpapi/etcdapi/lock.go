package etcdapi

import (
	"context"
	"math"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/httpapi/locks"
	"github.com/settkv/sett/kv"
)

// impliedLeaseTTL is the time to live of the lease that etcd grants to a request without one.
const impliedLeaseTTL = time.Minute

// etcd's errors of locks and elections have no code. Clients recognize their texts.
var (
	errClaimLost = status.Error(codes.Unknown, "mutex: session is expired")
	errNotLeader = status.Error(codes.Unknown, "election: not leader")
	errVacant    = status.Error(codes.Unknown, "election: no leader")
)

// hasReason reports whether err, which may be nil, has that reason.
func hasReason(err error, reason kv.Reason) bool {
	return err != nil && kv.AsError(err).Reason == reason
}

// acquire blocks until the request's lease holds the lock with the request's name.
func (s *Server) acquire(ctx context.Context, c dynamicCall, value []byte) (kv.Claim, error) {
	r := locks.Request{Name: c.req.text("name"), Lease: kv.LeaseID(c.req.number("lease")), Value: value, Wait: locks.Forever, Patient: true}
	if r.Lease == 0 {
		l, err := c.Session.Grant(ctx, 0, impliedLeaseTTL, kv.Idempotency{})
		if err != nil {
			return kv.Claim{}, err
		}
		r.Lease = l.ID
	}
	claim, err := locks.Acquire(ctx, c.Session, r)
	if hasReason(err, kv.ReasonNotHolder) {
		return claim, errClaimLost
	}
	return claim, err
}

func (s *Server) lock(ctx context.Context, c dynamicCall) error {
	claim, err := s.acquire(ctx, c, nil)
	c.resp.setText("key", claim.Key)
	return err
}

func (s *Server) unlock(ctx context.Context, c dynamicCall) error {
	_, err := locks.Release(ctx, c.Session, kv.Claim{Key: c.req.text("key")}, kv.Idempotency{})
	return err
}

func (s *Server) campaign(ctx context.Context, c dynamicCall) error {
	claim, err := s.acquire(ctx, c, c.req.bytes("value"))
	leader := c.resp.part("leader")
	leader.setText("name", c.req.text("name"))
	leader.setText("key", claim.Key)
	leader.setNumber("rev", int64(claim.Fence))
	leader.setNumber("lease", int64(claim.Lease))
	return err
}

// leaderClaim returns the claim that the request's field leader names.
func leaderClaim(req message) (kv.Claim, error) {
	if !req.Has(req.field("leader")) {
		return kv.Claim{}, status.Error(codes.Unknown, `"leader" field must be provided`)
	}
	leader := req.part("leader")
	claim := kv.Claim{Key: leader.text("key"), Lease: kv.LeaseID(leader.number("lease")), Fence: kv.Revision(leader.number("rev"))}
	if leader.number("rev") <= 0 { // in etcd it matches no claim, but the fence 0 would match any
		claim.Fence = math.MaxInt64
	}
	return claim, nil
}

func (s *Server) proclaim(ctx context.Context, c dynamicCall) error {
	claim, err := leaderClaim(c.req)
	if err != nil {
		return err
	}
	name := claim.Key[:max(0, strings.LastIndex(claim.Key, "/"))] // etcd doesn't need the field name here
	if claim.Key != locks.Key(name, claim.Lease) {                // the key would lose its lease
		return errNotLeader
	}
	claim.Value = c.req.bytes("value")
	if _, err = locks.Proclaim(ctx, c.Session, name, claim); hasReason(err, kv.ReasonNotHolder) {
		return errNotLeader
	}
	return err
}

func (s *Server) resign(ctx context.Context, c dynamicCall) error {
	claim, err := leaderClaim(c.req)
	if err != nil {
		return err
	}
	claim.Lease = 0 // etcd ignores it here
	_, err = locks.Release(ctx, c.Session, claim, kv.Idempotency{})
	return err
}

func (s *Server) electionLeader(ctx context.Context, c dynamicCall) error {
	leader, err := locks.Leader(ctx, c.Session, c.req.text("name"))
	if hasReason(err, kv.ReasonVacant) {
		return errVacant
	}
	c.resp.setPart("kv", keyValue(&leader))
	return err
}

// observe sends each leader and each of its values. etcd does not report a vacancy.
func (s *Server) observe(ctx context.Context, c dynamicCall) error {
	return locks.Observe(ctx, c.Session, c.req.text("name"), 0, func(o locks.Observation) error {
		if o.Leader.Key == "" {
			return nil
		}
		c.resp.setPart("kv", keyValue(&o.Leader))
		return c.send(o.Revision)
	})
}
