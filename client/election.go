package client

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"net/http"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// Election is a session's candidacy in an election: a lock whose holder, the leader, publishes a value. It is safe for concurrent use.
type Election struct{ claimant }

// Election returns the election name. It sends no request.
func (s *Session) Election(name string) *Election {
	return &Election{claimant{s: s, prefix: electionsPath, name: name, limit: 1}}
}

// Campaign blocks until the session leads with value, as Mutex.Lock does.
func (e *Election) Campaign(ctx context.Context, value []byte) error {
	return e.acquire(ctx, bytes.Clone(value), true)
}

// TryCampaign is like Campaign, but returns ErrLocked instead of waiting for other candidates.
func (e *Election) TryCampaign(ctx context.Context, value []byte) error {
	return e.acquire(ctx, bytes.Clone(value), false)
}

// Proclaim replaces the leader's value. It returns ErrNotHeld unless the session leads.
func (e *Election) Proclaim(ctx context.Context, value []byte) error {
	h := e.last.Load()
	if h == nil {
		return ErrNotHeld
	}
	r := e.request(http.MethodPut, "", h.claim.Fence)
	r.body = value
	r.setOnce("")
	return e.explain(e.s.c.call(ctx, r, nil))
}

// Resign ends the leadership, as Mutex.Unlock does.
func (e *Election) Resign(ctx context.Context) error { return e.release(ctx) }

// Leader is Client.Leader for this election.
func (e *Election) Leader(ctx context.Context) (kv.Claim, error) { return e.s.c.Leader(ctx, e.name) }

// Observe is Client.Observe for this election.
func (e *Election) Observe(ctx context.Context) iter.Seq2[kv.Claim, error] {
	return e.s.c.Observe(ctx, e.name)
}

// Leader returns the leader of the election name. It returns kv.ErrNotFound if there is none.
func (c *Client) Leader(ctx context.Context, name string) (kv.Claim, error) {
	r := namedRequest(http.MethodGet, electionsPath, name, "")
	a, err := c.do(ctx, r)
	if err != nil {
		return kv.Claim{}, err
	}
	return r.claim(a)
}

// Observe yields the leader of the election name, and again whenever it or its value changes. A claim without a Key means that
// there is no leader. After the failure of a node, Observe continues with the leader of that moment. The sequence ends with an
// error: that of ctx, of the first request, or one that no retry can fix.
func (c *Client) Observe(ctx context.Context, name string) iter.Seq2[kv.Claim, error] {
	return c.ObserveWith(ctx, name, func(error) error { return nil })
}

// ObserveWith is Observe with a function as that of Watcher.OnRetry. While it gets errors, the last leader may be out
// of date.
func (c *Client) ObserveWith(ctx context.Context, name string, onRetry func(error) error) iter.Seq2[kv.Claim, error] {
	r := namedRequest(http.MethodGet, electionsPath, name, "/observe")
	r.heartbeat = true
	return func(yield func(kv.Claim, error) bool) {
		var last *kv.Claim
		resumed := false
		changed := func(l kv.Claim) bool {
			resumed = true
			same := last != nil && last.Key == l.Key && last.Fence == l.Fence && bytes.Equal(last.Value, l.Value)
			last = &l
			return same || yield(l, nil)
		}
		for {
			resumed = false
			err := c.observe(ctx, r, changed)
			switch {
			case err == nil:
				return
			case last == nil && ctx.Err() == nil || final(kv.AsError(err)) && !errors.Is(err, kv.ErrCompacted):
			case !wait.For(ctx, 2*firstPause):
				err = endOfContext(ctx)
			case resumed:
				err = nil
			default:
				err = onRetry(err)
			}
			if err != nil {
				yield(kv.Claim{}, err)
				return
			}
		}
	}
}

// observe passes the leaders of one stream to next. It returns nil when next returns false.
func (c *Client) observe(ctx context.Context, r apiCall, next func(kv.Claim) bool) error {
	a, err := c.open(ctx, r)
	if err != nil {
		return err
	}
	defer a.stream.close()
	for {
		data, err := a.stream.next(ctx, watchIdle)
		if err != nil {
			if ctx.Err() == nil {
				c.forget(a.stream.index)
			}
			return a.stream.broken(err)
		}
		switch l, err := wire.ParseElectionLine(data); {
		case err != nil:
			return errNotAKey(a.stream, err)
		case l.Err != nil:
			c.forget(a.stream.index)
			return l.Err
		case l.Vacant && !next(kv.Claim{}), l.Leader != nil && !next(*l.Leader):
			return nil
		}
	}
}
