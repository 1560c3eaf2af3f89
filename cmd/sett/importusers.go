package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/front/etcdauth"
	"github.com/settkv/sett/kv"
)

// importTokenTTL is the life of the token with which an import continues once the cluster needs one.
const importTokenTTL = 24 * time.Hour

// copyUsers gives the cluster etcd's users and roles, and closes it if etcd was closed. It runs before the keys are copied, so
// that they are never open. It returns a new client that may go on, which the caller must close.
func (e *etcdImport) copyUsers(ctx context.Context, conn *connection, cl *client.Client, auth etcdauth.State) (*client.Client, error) {
	changes, err := etcdauth.ToSett(auth)
	if err != nil {
		return nil, fmt.Errorf("%w; nothing was imported", err)
	}
	has, err := cl.AccessState(ctx)
	if err != nil {
		return nil, fmt.Errorf("import etcd's users and roles: %w", err)
	}
	for _, c := range changes {
		taken := c.SetPolicy != nil && slices.ContainsFunc(has.Policies, func(p kv.Policy) bool { return p.Name == c.SetPolicy.Name }) ||
			c.SetToken != nil && slices.ContainsFunc(has.Tokens, func(t kv.Token) bool { return t.Name == c.SetToken.Name })
		if taken && !e.replace {
			return nil, fmt.Errorf("the cluster has a token or a policy %q, which etcd's user or role would replace; use a new cluster, or give --replace", c.Subject())
		}
	}
	if auth.Enabled && len(has.Tokens) > 0 {
		conn.app.warnOf(fmt.Sprintf("the cluster has %d tokens already, whose policies also hold for etcd's data; see sett token list", len(has.Tokens)))
	}
	if auth.Enabled || has.Enabled { // the changes may lock the caller out
		if err := conn.useImportToken(ctx, cl); err != nil {
			return nil, err
		}
	}
	admin, err := conn.dial()
	if err != nil {
		return nil, err
	}
	for _, c := range changes {
		if err := admin.ChangeAccess(ctx, c); err != nil {
			admin.Close()
			return nil, fmt.Errorf("import etcd's users and roles: %w; no key was imported", err)
		}
	}
	state := "authentication is off, as in etcd"
	if auth.Enabled || has.Enabled {
		state = "clients must log in"
	}
	_, _ = fmt.Fprintf(conn.app.err, "imported %d users and %d roles; %s\n", len(auth.Users), len(auth.Roles), state)
	return admin, nil
}

// useImportToken creates an administrator's token for later clients of c. It prints the token, because a password is of no use to
// the commands of sett, also to a retry of this one.
func (c *connection) useImportToken(ctx context.Context, cl *client.Client) error {
	secret := client.NewToken()
	t := kv.NewUser("import-"+strings.ToLower(rand.Text()[:8]), "").WithPolicies(kv.Root)
	t.Hash, t.ExpiresAt = kv.HashToken(secret), time.Now().Add(importTokenTTL).UTC()
	if err := cl.ChangeAccess(ctx, kv.AccessChange{SetToken: &t}); err != nil {
		return fmt.Errorf("create a token for the import: %w; nothing was imported", err)
	}
	c.token = secret
	_, err := fmt.Fprintf(c.app.err, "the import uses the administrator's token %s, which ends in a day; with it, sett token create makes a lasting one:\nSETT_TOKEN=%s\n", t.Name, secret)
	return err
}
