package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/state/setup"
	"github.com/settkv/sett/internal/transfer/etcd/etcdauth"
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
	info, err := cl.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	plan := setup.NewPlan(setup.Destination{Access: has, Level: info.FeatureLevel}, changes)
	if err := e.checkPlan(has, plan); err != nil {
		return nil, fmt.Errorf("%w; nothing was imported", err)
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
	if err := plan.Apply(ctx, admin); err != nil {
		admin.Close()
		return nil, fmt.Errorf("import etcd's users and roles: %w; no key was imported", err)
	}
	conn.app.warnOfOldLogins(info.FeatureLevel)
	state := "authentication is off, as in etcd"
	if auth.Enabled || has.Enabled {
		state = "clients must log in"
	}
	_, _ = fmt.Fprintf(conn.app.err, "imported %d users and %d roles; %s\n", len(auth.Users), len(auth.Roles), state)
	return admin, nil
}

// checkPlan fails if the plan needs --replace, or would stop the import halfway for lack of an administrator.
func (e *etcdImport) checkPlan(has kv.AccessState, plan *setup.Plan) error {
	weakRoot := func(p kv.Policy) bool { return p.Name == kv.Root && !p.Has(kv.PermissionAuth) }
	switch {
	case slices.ContainsFunc(has.Policies, weakRoot):
		return errors.New("the cluster's policy root lacks the permission auth, which etcd's role root has; give its tokens another policy, and delete it")
	case len(plan.Replaced) > 0 && !e.replace:
		return fmt.Errorf("the cluster has another token or policy %q, which etcd's user or role would replace; "+
			"use a new cluster, or give --replace", plan.Replaced[0])
	case plan.LocksOut != "":
		return fmt.Errorf("etcd's user or role %q would replace the cluster's last administrator; "+
			"first create one with names that etcd lacks "+
			"(sett policy put NAME --cluster auth, then sett token create NAME --policy NAME)", plan.LocksOut)
	}
	return nil
}

// newAdministrator returns a user with the role root that ends after importTokenTTL, and its token.
func newAdministrator(purpose string) (t kv.Token, secret string) {
	secret = client.NewToken()
	t = kv.NewUser(purpose+"-"+strings.ToLower(rand.Text()[:8]), "").WithPolicies(kv.Root)
	t.Hash, t.ExpiresAt = kv.HashToken(secret), time.Now().Add(importTokenTTL).UTC()
	return t, secret
}

// useImportToken creates an administrator's token for later clients of c. It prints the token, because a password is of no use to
// the commands of sett, also to a retry of this one.
func (c *connection) useImportToken(ctx context.Context, cl *client.Client) error {
	t, secret := newAdministrator("import")
	if err := cl.ChangeAccess(ctx, kv.AccessChange{SetToken: &t}); err != nil {
		return fmt.Errorf("create a token for the import: %w; nothing was imported", err)
	}
	c.token = secret
	_, err := fmt.Fprintf(c.app.err, "the import uses the administrator's token %s, which ends in a day; with it, sett token create makes a lasting one:\nSETT_TOKEN=%s\n", t.Name, secret)
	return err
}
