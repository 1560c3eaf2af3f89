package gate

import (
	"context"
	"slices"

	"github.com/settkv/sett/kv"
)

// DropAccess applies a change that has only DropToken or DropPolicy. It returns not-found if the name is unknown.
func (s Session) DropAccess(ctx context.Context, c kv.AccessChange, once kv.Idempotency) error {
	return s.write(c.Subject(), CheckIdempotencyKey(once.Key), func() error {
		a, err := s.c.replica.AccessState(s.c.bound(ctx), &s.c.Trace)
		if err != nil {
			return s.c.beforeWrite(err)
		}
		named := func(p kv.Policy) bool { return p.Name == c.DropPolicy }
		// The drop of an unknown name succeeds, and the edit fails. A retry gets the stored result of either.
		switch {
		case c.DropToken != "" && !slices.ContainsFunc(a.Tokens, func(t kv.Token) bool { return t.Name == c.DropToken }):
			c = kv.AccessChange{Edit: &kv.AccessEdit{Kind: kv.EditDeleteUser, Token: c.DropToken}}
		case c.DropToken == "" && !slices.ContainsFunc(a.Policies, named):
			c = kv.AccessChange{Edit: &kv.AccessEdit{Kind: kv.EditDeletePolicy, Policy: c.DropPolicy}}
		}
		s.c.Replayed, err = s.c.replica.ChangeAccess(s.c.bound(ctx), c, once, &s.c.Trace)
		return err
	})
}
