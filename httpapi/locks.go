package httpapi

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"time"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/httpapi/locks"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

const (
	lockPrefix     = "/v1/locks/"
	electionPrefix = "/v1/elections/"
	observeSuffix  = "/observe"
	resignSuffix   = "/resign"
	// These bound the leases that one request for the list of locks searches.
	defaultListedLeases, maxListedLeases = 100, 1000
)

// claim returns the name in the path, and the claim that the parameters lease and fence describe.
func (x *exchange) claim() (name string, c kv.Claim, err error) {
	name = x.pathName()
	lease, err := x.params.lease("lease")
	if err == nil && lease == 0 {
		err = badParam("lease", `it is missing; POST {"ttl":"10s"} to /v1/leases, and give the id from its response`)
	}
	fence, badFence := x.params.revision("fence", "a fence is not 0")
	err = cmp.Or(err, badFence, x.rejectEncoding())
	return name, kv.Claim{Key: locks.Key(name, lease), Lease: lease, Fence: fence}, err
}

// wait parses the timeout of a request that waits in a queue.
func (p params) wait() (time.Duration, error) {
	if input.Off(p.get("timeout")) {
		return locks.Forever, nil
	}
	return p.duration("timeout", 0, kv.MaxTTL, gate.DefaultTimeout)
}

// acquire serves POST of a lock, and of an election, which has a value.
func (s *Server) acquire(_ context.Context, x *exchange) error {
	name, c, err := x.claim()
	wait, badWait := x.params.wait()
	limit, badLimit := x.params.number("limit", 1, kv.MaxLockLimit, 1)
	if err := cmp.Or(err, badWait, badLimit); err != nil {
		return err
	}
	if x.call.Route == "election" {
		c.Value, err = x.readValue(c.Key)
	} else {
		err = x.noBody()
	}
	if err != nil {
		return err
	}
	c, err = locks.Acquire(x.r.Context(), x.session, locks.Request{
		Name: name, Lease: c.Lease, Value: c.Value, Limit: limit, Wait: wait, Once: x.once(c.Value),
	})
	return x.writeResult(wire.NewFence(c), err)
}

// release serves DELETE of a lock or an election, and POST /v1/elections/{name}/resign.
func (s *Server) release(ctx context.Context, x *exchange) error {
	name, c, err := x.claim()
	if err := cmp.Or(err, x.noBody()); err != nil {
		return err
	}
	existed, err := locks.Release(ctx, x.session, c, x.once(nil))
	if err == nil && !existed {
		e := kv.NotApplied(kv.CodeNotFound, "lease %s neither holds %s nor waits for it", c.Lease, quote(name))
		e.Reason = kv.ReasonNotHolder
		if c.Fence != 0 {
			e.Msg += " with that fence"
		}
		return e
	}
	return x.writeDone(err)
}

func (s *Server) getLock(ctx context.Context, x *exchange) error {
	q, err := locks.Read(ctx, x.session, x.pathName())
	return x.writeResult(wire.NewLock(q.Holders, q.Waiters), err)
}

func (s *Server) getLocks(ctx context.Context, x *exchange) error {
	after, badAfter := x.params.lease("after")
	limit, err := x.params.number("limit", 1, maxListedLeases, defaultListedLeases)
	if err := cmp.Or(badAfter, err); err != nil {
		return err
	}
	list, next, err := locks.List(ctx, x.session, after, limit)
	page := wire.Locks{Locks: make([]wire.NamedLock, len(list)), More: next != 0, Next: wire.LeaseID(next)}
	for i, l := range list {
		page.Locks[i] = wire.NewNamedLock(l.Name, l.Holders, l.Waiters)
	}
	return x.writeResult(page, err)
}

// getLeader serves GET /v1/elections/{name}.
func (s *Server) getLeader(ctx context.Context, x *exchange) error {
	it, err := locks.Leader(ctx, x.session, x.pathName())
	return x.writeResult(wire.NewLeader(locks.ClaimOf(&it)), err)
}

// proclaim serves PUT /v1/elections/{name}.
func (s *Server) proclaim(ctx context.Context, x *exchange) error {
	name, c, err := x.claim()
	if err != nil {
		return err
	}
	if c.Value, err = x.readValue(c.Key); err != nil {
		return err
	}
	c, err = locks.Proclaim(ctx, x.session, name, c)
	return x.writeResult(wire.NewFence(c), err)
}

// observe serves GET /v1/elections/{name}/observe.
func (s *Server) observe(_ context.Context, x *exchange) error {
	f := newFeed(x, false)
	err := locks.Observe(x.r.Context(), x.session, x.pathName(), s.cfg.WatchProgress, func(o locks.Observation) error {
		if x.status == 0 && !f.begin() {
			return io.EOF
		}
		switch {
		case o.Progress:
			f.mark("progress", o.Revision, wire.AppendProgress)
		case o.Leader.Key == "":
			f.mark(wire.LineVacant, o.Revision, wire.AppendVacant)
		default:
			f.mark(wire.LineLeader, o.Revision, func(buf []byte, rev kv.Revision) []byte {
				return wire.AppendLeader(buf, new(locks.ClaimOf(&o.Leader)), rev, f.spill)
			})
		}
		f.flush()
		f.buf = nil // an idle observer keeps no buffer
		return f.err
	})
	if x.status == 0 {
		return err
	}
	if x.r.Method != http.MethodHead && x.r.Context().Err() == nil {
		f.fail(err)
	}
	return nil
}
