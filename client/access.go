package client

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"net/http"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// tokenPrefix makes a token recognisable, for example to tools that search for leaked ones.
const tokenPrefix = "sett_"

// NewToken returns a random token. The cluster stores only its hash, so the token can't be retrieved later.
func NewToken() string {
	b := make([]byte, 32)
	rand.Read(b) // never fails
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(b)
}

// EnableAuth requires a token for every later request; this can't be undone. token becomes the first administrator's token.
func (c *Client) EnableAuth(ctx context.Context, token string) error {
	return c.changeAccess(ctx, http.MethodPost, "/v1/auth/enable", wire.EnableAccess{SHA256: hashOf(token)})
}

// Policies returns all policies by name.
func (c *Client) Policies(ctx context.Context) ([]kv.Policy, error) {
	var f wire.Policies
	if err := c.call(ctx, read("/v1/auth/policies"), &f); err != nil {
		return nil, err
	}
	list := make([]kv.Policy, len(f.Policies))
	for i := range f.Policies {
		var err error
		if list[i], err = f.Policies[i].Policy(f.Policies[i].Name); err != nil {
			return nil, err
		}
	}
	return list, nil
}

// Policy returns the policy with the given name.
func (c *Client) Policy(ctx context.Context, name string) (kv.Policy, error) {
	var f wire.Policy
	if err := c.call(ctx, read("/v1/auth/policies/"+name), &f); err != nil {
		return kv.Policy{}, err
	}
	return f.Policy(f.Name)
}

// PutPolicy creates or replaces a policy.
func (c *Client) PutPolicy(ctx context.Context, p kv.Policy) error {
	f := wire.NewPolicy(p)
	f.Name = ""
	return c.changeAccess(ctx, http.MethodPut, "/v1/auth/policies/"+p.Name, f)
}

// DeletePolicy deletes a policy that no token uses. It succeeds if the policy does not exist.
func (c *Client) DeletePolicy(ctx context.Context, name string) error {
	return c.changeAccess(ctx, http.MethodDelete, "/v1/auth/policies/"+name, nil)
}

// Tokens returns all tokens by name, without their hashes.
func (c *Client) Tokens(ctx context.Context) ([]kv.Token, error) {
	var f wire.Tokens
	if err := c.call(ctx, read("/v1/auth/tokens"), &f); err != nil {
		return nil, err
	}
	list := make([]kv.Token, len(f.Tokens))
	for i, t := range f.Tokens {
		list[i] = kv.Token{Name: t.Name, Policy: t.Policy, ExpiresAt: t.ExpiresAt}
	}
	return list, nil
}

// PutToken stores a token with a name, a policy and an expiry time (zero: never). It revokes any other token of that name.
func (c *Client) PutToken(ctx context.Context, name, policy, token string, expires time.Time) error {
	f := wire.Token{Policy: policy, SHA256: hashOf(token), ExpiresAt: expires}
	return c.changeAccess(ctx, http.MethodPut, "/v1/auth/tokens/"+name, f)
}

// DeleteToken revokes a token. It succeeds if no token has that name.
func (c *Client) DeleteToken(ctx context.Context, name string) error {
	return c.changeAccess(ctx, http.MethodDelete, "/v1/auth/tokens/"+name, nil)
}

// changeAccess sends a change under an idempotency key. A retry without one could undo a revocation by somebody else.
func (c *Client) changeAccess(ctx context.Context, method, path string, body any) error {
	r := change(method, path, body)
	r.setOnce("")
	return c.call(ctx, r, nil)
}

func hashOf(token string) string {
	sum := kv.HashToken(token)
	return hex.EncodeToString(sum[:])
}

// WhoAmI describes the Client's token. It needs no permission. The name is empty while the cluster needs no tokens.
func (c *Client) WhoAmI(ctx context.Context) (kv.Identity, error) {
	var f wire.Identity
	if err := c.call(ctx, read("/v1/auth/whoami"), &f); err != nil {
		return kv.Identity{}, needsUpgrade(err, "describe a token")
	}
	return f.Identity()
}
