package gate

import (
	"cmp"
	"context"
	"log/slog"
	"strings"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// Login exchanges a user's password for a token. The call is an open one.
func (c *Call) Login(ctx context.Context, name, password string) (token string, err error) {
	c.record.target = name
	err = c.withoutToken(ctx, func(ctx context.Context) error {
		token, err = c.g.cfg.Store.Login(ctx, addressOf(c.Remote), name, password)
		return err
	})
	return token, err
}

// AuthStatus reports whether requests need a token, and the revision of the kv.AccessState. The call is an open one.
func (c *Call) AuthStatus(ctx context.Context) (enabled bool, revision uint64, err error) {
	err = c.withoutToken(ctx, func(ctx context.Context) error {
		enabled, revision, err = c.g.cfg.Store.AuthStatus(ctx)
		return err
	})
	return enabled, revision, err
}

// withoutToken runs f, which may wait. An open call has no slot, so it counts among those of beforeLogin.
func (c *Call) withoutToken(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout) // the client's deadline may be far away
	defer cancel()
	return c.settle(c.beforeLogin(ctx, f))
}

// UserMay returns an error if the caller is a user who lacks a permission on the cluster.
func (s Session) UserMay(ctx context.Context, p kv.Permission) error {
	return s.c.settle(s.c.replica.UserMay(s.c.bound(ctx), p))
}

// HashPassword returns the hash of a password, for the change that follows.
func (s Session) HashPassword(ctx context.Context, password string) (hash string, err error) {
	hash, err = s.c.replica.HashPassword(s.c.bound(ctx), password)
	return hash, s.c.settle(err)
}

// Access returns all policies and tokens, without the hashes of tokens and passwords. It is audited.
func (s Session) Access(ctx context.Context) (policies []kv.Policy, tokens []kv.Token, err error) {
	a, err := s.AccessState(ctx)
	for i := range a.Tokens {
		a.Tokens[i].Password = ""
	}
	return a.Policies, a.Tokens, err
}

// AccessState is Access with the hashes of the passwords.
func (s Session) AccessState(ctx context.Context) (kv.AccessState, error) {
	return run(s.read, "", nil, func() (kv.AccessState, error) {
		s.c.Audited = true
		return s.c.replica.AccessState(s.c.bound(ctx), &s.c.Trace)
	})
}

// OwnAccess returns the caller's token and its policies. It needs no permission.
func (s Session) OwnAccess(ctx context.Context) (policies []kv.Policy, tokens []kv.Token, err error) {
	err = s.read("", nil, func() error {
		policies, tokens, err = s.c.replica.OwnAccess(s.c.bound(ctx), &s.c.Trace)
		return err
	})
	return policies, tokens, err
}

// ChangeAccess changes policies and tokens.
func (s Session) ChangeAccess(ctx context.Context, c kv.AccessChange, once kv.Idempotency) error {
	return s.write(c.Subject(), cmp.Or(CheckIdempotencyKey(once.Key), s.c.checkKeepsReach(c)), func() (err error) {
		s.c.record.subject = s.c.g.describeChange(c)
		s.c.Replayed, err = s.c.replica.ChangeAccess(s.c.bound(ctx), c, once, &s.c.Trace)
		return err
	})
}

// ChangePolicyIf sets or drops a policy if cond holds for it.
func (s Session) ChangePolicyIf(
	ctx context.Context, cond request.Condition, c kv.AccessChange, once kv.Idempotency,
) error {
	return s.write(c.Subject(), CheckIdempotencyKey(once.Key), func() (err error) {
		s.c.Replayed, err = s.c.replica.ChangePolicyIf(s.c.bound(ctx), cond, c, once, &s.c.Trace)
		return err
	})
}

// describeChange returns what the audit record says about c besides its subject.
func (g *Gate) describeChange(c kv.AccessChange) slog.Attr {
	switch e := cmp.Or(c.Edit, &kv.AccessEdit{}); {
	case c.SetToken != nil && !c.Enable:
		return slog.String("policy", strings.Join(c.SetToken.Policies(), ","))
	case e.Kind == kv.EditGrantPolicy || e.Kind == kv.EditRevokePolicy:
		return slog.String("policy", e.Policy)
	case e.Kind == kv.EditGrantRange || e.Kind == kv.EditRevokeRange:
		words := []string{g.auditKey(e.Rule.Range.Start), g.auditKey(e.Rule.Range.End)}
		for _, p := range e.Rule.Rights {
			words = append(words, string(p))
		}
		return slog.String("range", strings.Join(words, " "))
	}
	return slog.Attr{}
}

// Identity describes the caller.
func (s Session) Identity(ctx context.Context) (kv.Identity, error) {
	return run(s.read, "", nil, func() (kv.Identity, error) { return s.c.replica.Identity(s.c.bound(ctx)) })
}
