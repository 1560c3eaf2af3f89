package client

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// longestStall is the time without progress after which a transfer fails although its endpoint responds to probes. Behind
// a load balancer, the probes may reach another node.
const longestStall = 5 * time.Minute

var errStalled = errors.New("it stopped responding")

// supervise calls abort if a transfer with endpoint i stalls. progress returns a number that changes while the transfer
// advances. The caller must call stop when it no longer waits for the endpoint.
//
// A healthy node may pause for long, for example to search for the next key of a backup. So a pause alone does not end a
// transfer. It ends if the endpoint does not respond to a probe either, within about Config.Timeout in all.
func (c *Client) supervise(i int, progress func() int64, abort func()) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	patience := max(c.timeout, time.Second)
	seen, since := progress(), time.Now()
	timer := time.AfterFunc(patience/4, func() {
		for {
			stalled := progress() == seen && (time.Since(since) > max(longestStall, patience) || c.silent(ctx, i, patience*3/4))
			if now := progress(); now != seen {
				seen, since = now, time.Now()
			} else if stalled && ctx.Err() == nil {
				abort()
				return
			}
			if !wait.For(ctx, patience/4) {
				return
			}
		}
	})
	return func() {
		timer.Stop()
		cancel()
	}
}

// silent reports whether endpoint i leaves a probe without a response for limit. A refused connection does not count,
// because a node that stops or has too many connections still serves those that it has.
func (c *Client) silent(ctx context.Context, i int, limit time.Duration) bool {
	_, e := c.probe(ctx, i, "/livez", limit)
	return e != nil && errors.Is(e, context.DeadlineExceeded)
}

// probe sends one GET of path to endpoint i and waits for at most limit. The response is nil if none arrived.
func (c *Client) probe(ctx context.Context, i int, path string, limit time.Duration) (*response, *kv.Error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	r := read(path)
	r.untimed = true
	a, v := c.attempt(ctx, i, &r)
	return a, v.err
}

// preflight returns an error if r can be sent only once and another endpoint is a better place for it than endpoint i. In
// the first round over the endpoints, the node must be ready. Later any response suffices, because a node that is not
// ready accepts some requests, and a proxy may hide /readyz.
func (c *Client) preflight(ctx context.Context, i int, r *apiCall, first bool) *kv.Error {
	if !r.singleUse() || len(c.endpoints) == 1 {
		return nil
	}
	limit := c.timeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline))
	}
	a, e := c.probe(ctx, i, "/readyz", limit/time.Duration(min(len(c.endpoints)+1, 5)))
	// A standby refuses an upload only once it has read the body.
	if first && r.upload != nil && a != nil && a.phase() != kv.StandbyNone {
		return kv.NotApplied(kv.CodeStandby, "%s takes no writes: try again", a.endpoint)
	}
	if e == nil || a != nil && !first {
		return nil
	}
	e.Outcome = kv.OutcomeNotApplied
	return e
}

// supervisedBody is the body of a response from the endpoint index. A Read fails if the transfer stalls.
type supervisedBody struct {
	io.ReadCloser
	c     *Client
	index int
	abort context.CancelCauseFunc
}

func (b *supervisedBody) Read(p []byte) (int, error) {
	defer b.c.supervise(b.index, func() int64 { return 0 }, func() { b.abort(errStalled) })()
	return b.ReadCloser.Read(p)
}
