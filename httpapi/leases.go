package httpapi

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const leasePrefix = "/v1/leases/"

// lease parses a parameter that names a lease. It returns 0 if the parameter is missing or "none".
func (p params) lease(name string) (kv.LeaseID, error) {
	if !p.has(name) {
		return 0, nil
	}
	id, err := wire.ParseLease(p.get(name))
	if err != nil {
		return 0, badParam(name, "%s", kv.AsError(err).Msg)
	}
	return id, nil
}

// pathLease returns the lease in the path. A malformed id is an unknown lease.
func (x *exchange) pathLease() (kv.LeaseID, error) {
	id, err := kv.ParseLeaseID(x.pathID(leasePrefix))
	if err != nil {
		return 0, kv.NoLease(0).Restate("%s", kv.AsError(err).Msg)
	}
	return id, nil
}

func (s *Server) postLease(ctx context.Context, x *exchange) error {
	var f wire.Grant
	body, err := x.readForm(true, &f)
	if err != nil {
		return err
	}
	if f.TTL == 0 {
		return kv.Errorf(kv.CodeInvalidArgument, `a lease needs a ttl that is not 0; send a body such as {"ttl":"10s"}`)
	}
	l, err := x.session.Grant(ctx, kv.LeaseID(f.ID), time.Duration(f.TTL), x.once(body))
	if err != nil {
		return err
	}
	x.Header().Set("Location", leasePrefix+l.ID.String())
	return x.writeJSON(http.StatusCreated, wire.NewGrant(l))
}

func (s *Server) renewLease(ctx context.Context, x *exchange) error {
	x.call.Write = false // a renewal has no outcome, and is not audited
	id, err := x.pathLease()
	if err := cmp.Or(x.noBody(), err); err != nil {
		return err
	}
	l, err := x.session.Renew(ctx, id)
	return x.writeResult(wire.NewGrant(l), err)
}

func (s *Server) getLease(ctx context.Context, x *exchange) error {
	id, err := x.pathLease()
	if err != nil {
		return err
	}
	keys := !x.params.has("keys") || x.params.flag("keys")
	l, err := x.session.Lease(ctx, id, keys)
	return x.writeResult(wire.NewLease(l, keys), err)
}

func (s *Server) getLeases(ctx context.Context, x *exchange) error {
	after, badAfter := x.params.lease("after")
	limit, err := x.params.number("limit", 1, kv.MaxRangeLimit, wire.DefaultLimit)
	if err := cmp.Or(badAfter, err); err != nil {
		return err
	}
	list, more, err := x.session.Leases(ctx, after, limit)
	if err != nil {
		return err
	}
	return x.writeJSON(http.StatusOK, wire.NewLeases(list, more))
}

func (s *Server) deleteLease(ctx context.Context, x *exchange) error {
	id, err := x.pathLease()
	if err != nil {
		return err
	}
	return x.writeDone(x.session.Revoke(ctx, id, x.once(nil)))
}
