package client

import (
	"context"
	"net/http"
	"sync/atomic"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// login has the credentials of a user.
type login struct {
	user, password string
	// token is nil before the first login, and empty while requests need none.
	token atomic.Pointer[string]
}

// attempt sends r to endpoint i, after a login there if it needs one. It does not set verdict.again.
func (c *Client) attempt(ctx context.Context, i int, r *apiCall) (*response, verdict) {
	if c.login == nil || r.path == "/livez" || r.path == "/readyz" { // a login needs a leader, and a probe must not
		return c.roundTrip(ctx, i, r, c.token)
	}
	if token := c.login.token.Load(); token != nil {
		a, v := c.roundTrip(ctx, i, r, *token)
		if v.err == nil || v.err.Code != kv.CodeUnauthenticated {
			return a, v
		}
		c.login.token.CompareAndSwap(token, nil)
		// Invariant (no blind repetition).
		if v.resent || r.consumed() || r.write && v.err.Outcome != kv.OutcomeNotApplied {
			return a, v
		}
	}
	token, v := c.logIn(ctx, i)
	if v.err != nil {
		v.err.Outcome = r.unsent(v.err.Code, "no login").Outcome
		return nil, verdict{err: v.err, sent: v.sent, foreign: v.foreign}
	}
	c.login.token.Store(&token)
	return c.roundTrip(ctx, i, r, token)
}

// logIn asks endpoint i for a token.
func (c *Client) logIn(ctx context.Context, i int) (string, verdict) {
	r := change(http.MethodPost, "/v1/auth/login", wire.Login{Name: c.login.user, Password: c.login.password})
	r.write, r.forwarded = false, false
	a, v := c.roundTrip(ctx, i, &r, "")
	var f wire.LoginToken
	if v.err == nil {
		if err := r.decode(a, &f); err != nil {
			v.err = kv.AsError(err)
		}
	}
	return f.Token, v
}
