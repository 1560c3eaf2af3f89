package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/front/etcdauth"
	"github.com/settkv/sett/internal/state/accessedit"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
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
	if err := e.rehearse(has, changes); err != nil {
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

// rehearse applies the changes to a copy of the cluster's tokens and policies. It fails if one needs --replace, or would
// stop the import halfway for lack of an administrator.
func (e *etcdImport) rehearse(has kv.AccessState, changes []kv.AccessChange) error {
	s := accessedit.State{Policies: map[string]kv.Policy{}, Tokens: map[string]kv.Token{}}
	for _, p := range has.Policies {
		s.Policies[p.Name] = p
	}
	for _, t := range has.Tokens {
		s.Tokens[t.Name] = t
	}
	if p, ok := s.Policies[kv.Root]; ok && !p.Has(kv.PermissionAuth) {
		return errors.New("the cluster's policy root lacks the permission auth, which etcd's role root has; give its tokens another policy, and delete it")
	}
	for _, c := range changes {
		replaces := false
		if p := c.SetPolicy; p != nil {
			was, exists := s.Policies[p.Name]
			s.Policies[p.Name], replaces = *p, exists && !reflect.DeepEqual(wire.NewPolicy(was), wire.NewPolicy(*p))
		} else if t := c.SetToken; t != nil {
			was, exists := s.Tokens[t.Name]
			was.Hash = t.Hash // the cluster does not show it, and keeps it if the password is the same
			s.Tokens[t.Name], replaces = *t, exists && was != *t
		}
		switch {
		case replaces && !e.replace:
			return fmt.Errorf("the cluster has another token or policy %q, which etcd's user or role would replace; use a new cluster, or give --replace", c.Subject())
		case replaces && has.Enabled && !s.Administered():
			return fmt.Errorf("etcd's user or role %q would replace the cluster's last administrator; first create one with names that etcd lacks "+
				"(sett policy put NAME --cluster auth, then sett token create NAME --policy NAME)", c.Subject())
		}
	}
	return nil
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
