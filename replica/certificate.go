package replica

import (
	"context"
)

// SessionOf returns a session for a caller who has proved the name of a token without its secret, with a client certificate.
// The session ends with that token.
func (r *Replica) SessionOf(ctx context.Context, name string) (*Session, error) {
	t, known := r.fsm.Access().Named(name)
	if !known && (r.fsm.Access().Enabled() || r.lacksTokens()) { // the token may be on its way
		if err := r.catchUpToWrite(ctx); err != nil {
			return nil, err
		}
		t, known = r.fsm.Access().Named(name)
	}
	if !known {
		return r.Session(ctx, "")
	}
	s, err := (&Session{r: r, hash: t.Hash}).allow(ctx, anyCaller)
	if now, ok := r.fsm.Access().Named(name); err != nil && ok && now.Hash != t.Hash { // the token has been replaced
		return r.SessionOf(ctx, name)
	}
	return s, err
}
