package testcluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

func own(n *Node) *replica.Session { return n.Running().Replica().Own() }

func attachKey(ctx context.Context, s *replica.Session, key string, id kv.LeaseID) error {
	_, err := s.Txn(ctx, kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: key, Lease: id}}}, &request.Trace{})
	return err
}

// eachLease calls f for the ids from 1 to n, concurrently and on all nodes in turn.
func eachLease(t *testing.T, nodes []*Node, n int, f func(*replica.Session, kv.LeaseID) error) {
	t.Helper()
	var last atomic.Int64
	var g errgroup.Group
	for i := range min(n, 512) {
		s := own(nodes[i%len(nodes)])
		g.Go(func() (err error) {
			for id := last.Add(1); id <= int64(n) && err == nil; id = last.Add(1) {
				err = f(s, kv.LeaseID(id))
			}
			return err
		})
	}
	must(t, g.Wait())
}

func TestRenewalsWriteNothingAndOutliveTheLeader(t *testing.T) {
	t.Parallel()
	renewAcrossFailover(t, 50)
}

// The benchmark `leases` does the same with 100 000.
func TestManyLeasesOutliveTheLeader(t *testing.T) {
	long.Test(t)
	renewAcrossFailover(t, 10_000)
}

func renewAcrossFailover(t *testing.T, n int) {
	const ttl = 5 * time.Minute
	c, ctx := startSteady(t, 3, seedOf(t)), t.Context()
	eachLease(t, c.Nodes, n+1, func(s *replica.Session, id kv.LeaseID) error { // the last one is never renewed
		_, _, _, err := s.Grant(ctx, id, ttl, kv.Idempotency{}, &request.Trace{})
		return err
	})
	renew := func(s *replica.Session, id kv.LeaseID) error {
		l, _, err := s.Renew(ctx, id, &request.Trace{})
		if err == nil && l.Remaining != ttl {
			err = fmt.Errorf("renewed: %+v", l)
		}
		return err
	}
	leader := c.Leader()
	// They are the last entries of the formation.
	atLeast(c, time.Minute, "all member records", 3, func() int { return len(leader.Running().FSM().Records()) })
	raft := leader.Running().Consensus()
	wrote := true
	for round := 0; round < 3 && wrote; round++ { // an entry of the leader's own jobs can fall into a round
		index, began := raft.LastIndex(), time.Now()
		eachLease(t, c.Nodes, n, renew)
		t.Logf("%d renewals took %v, from entry %d to %d", n, time.Since(began), index, raft.LastIndex())
		wrote = raft.LastIndex() != index
	}
	if got := leader.Running().FSM().LeaseStats().Renewals; wrote || got < uint64(n) {
		t.Errorf("the leader counts %d renewals; they moved the log: %t", got, wrote)
	}

	stopped, failover := make(chan error, 1), time.Now()
	go func() { stopped <- leader.Stop() }()
	others := c.except(leader)
	for done := false; !done; {
		done = len(stopped) > 0
		eachLease(t, others, n, renew)
	}
	if err := <-stopped; err != nil {
		t.Error(err)
	}
	l, _, err := own(others[0]).Lease(ctx, kv.LeaseID(n+1), false, nil, &request.Trace{})
	if least := ttl - time.Since(failover) - time.Millisecond; err != nil || l.Remaining < least {
		t.Errorf("the new leader gives a lease %v, want at least %v: %v", l.Remaining, least, err)
	}
}

// An isolated leader must not acknowledge a renewal: a new leader may have begun to time the lease already.
func TestIsolatedLeaderRenewsNoLease(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	leader := c.Leader()
	l, _, _, err := own(leader).Grant(t.Context(), 0, time.Minute, kv.Idempotency{}, &request.Trace{})
	must(t, err)
	c.Net.Isolate(leader.ID, c.others(leader.ID)...)
	defer c.Net.Heal()
	ctx := within(t, 200*time.Millisecond)
	if l, _, err := own(leader).Renew(ctx, l.ID, &request.Trace{}); err == nil {
		t.Errorf("renewed: %+v", l)
	}
}

func TestLeaderExpiresLeases(t *testing.T) {
	t.Parallel()
	c, ctx, w := startSteady(t, 1, seedOf(t)), t.Context(), &request.Trace{}
	s, began := own(c.Nodes[0]), time.Now()
	for id, ttl := range []time.Duration{time.Second, time.Hour, time.Hour} {
		_, _, _, err := s.Grant(ctx, kv.LeaseID(id+1), ttl, kv.Idempotency{}, w)
		must(t, err)
	}
	c.Await(time.Minute, "the lease to end", func() error {
		if l, _, err := s.Lease(ctx, 1, false, nil, w); !errors.Is(err, kv.ErrNotFound) {
			return fmt.Errorf("%+v, %v", l, err) //nolint:errorlint // err may be nil
		}
		return nil
	})
	if took := time.Since(began); took < time.Second {
		t.Errorf("the lease ended after %v", took)
	}
	raft := c.Nodes[0].Running().Consensus()
	index := raft.LastIndex()
	if l, _, err := s.Renew(ctx, 2, w); err != nil || l.Remaining != time.Hour || raft.LastIndex() == index {
		t.Errorf("a long lease must be renewed through the log: %+v, %v", l, err)
	}
	for after, want := range map[kv.LeaseID]kv.LeaseID{0: 2, 2: 3} {
		if list, more, _, err := s.Leases(ctx, after, 1, w); err != nil || len(list) != 1 || list[0].ID != want || more != (want == 2) {
			t.Errorf("after %s: %+v, more %t, %v", after, list, more, err)
		}
	}
}

func TestOnlyOwnerOrAdministratorUsesLease(t *testing.T) {
	t.Parallel()
	l, ctx, w := startLocked(t, 1), t.Context(), &request.Trace{}
	session := func(name string, rights ...kv.Permission) *replica.Session {
		var err error
		if rights != nil {
			_, err = own(l.Node).ChangeAccess(ctx, kv.AccessChange{
				SetPolicy: &kv.Policy{Name: name, Rules: []kv.Rule{{Prefix: "app/", Rights: rights}}},
				SetToken:  &kv.Token{Name: name, Policy: name, Hash: kv.HashToken(name)},
			}, kv.Idempotency{}, w)
		}
		s, loginErr := l.Running().Replica().Session(ctx, name)
		must(t, err, loginErr)
		return s
	}
	admin, reader := session("admin"), session("reader", kv.PermissionRead)
	owner, other := session("owner", kv.PermissionRead, kv.PermissionWrite), session("other", kv.PermissionRead, kv.PermissionWrite)
	if _, _, _, err := reader.Grant(ctx, 0, time.Minute, kv.Idempotency{}, w); !errors.Is(err, kv.ErrForbidden) {
		t.Errorf("grant by a token that can't write: %v", err)
	}
	for s, want := range map[*replica.Session]error{owner: nil, admin: nil, other: kv.ErrForbidden} {
		lease, _, _, err := owner.Grant(ctx, 0, time.Minute, kv.Idempotency{}, w)
		must(t, err, attachKey(ctx, admin, "secret", lease.ID))
		attachErr := attachKey(ctx, s, "app/a", lease.ID)
		_, _, renewErr := s.Renew(ctx, lease.ID, w)
		got, _, getErr := s.Lease(ctx, lease.ID, true, nil, w)
		if s == owner && (got.Owner != "owner" || got.KeyCount != 2 || !slices.Equal(got.Keys, []string{"app/a"})) {
			t.Errorf("the owner sees %+v", got)
		}
		list, _, _, err := s.Leases(ctx, 0, 10, w)
		if listed := slices.ContainsFunc(list, func(l kv.Lease) bool { return l.ID == lease.ID }); err != nil || listed != (want == nil) {
			t.Errorf("%s lists %+v, %v", s.Caller(), list, err)
		}
		_, _, revokeErr := s.Revoke(ctx, lease.ID, kv.Idempotency{}, w)
		for i, err := range []error{attachErr, renewErr, getErr, revokeErr} {
			if !errors.Is(err, want) {
				t.Errorf("%s, operation %d: %v, want %v", s.Caller(), i, err, want)
			}
		}
	}
}
