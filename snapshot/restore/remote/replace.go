package remote

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
)

// ownTokenTTL is the life of the token that a transfer adds for itself.
const ownTokenTTL = 24 * time.Hour

// Replace implements restore.Destination.
func (c Cluster) Replace(ctx context.Context, r restore.Replacement) (kv.Restored, error) {
	u := upload{client: c.Client, source: r.Source, plan: r.Plan, check: r.Check}
	users, err := r.Users(ctx)
	if err != nil {
		return kv.Restored{}, err
	}
	if users == nil {
		return u.send(ctx)
	}
	if users.OwnToken == "" {
		return u.sendWith(ctx, users, c.Client, nil)
	}
	own, secret := newAdministrator(users.OwnToken)
	admin, err := c.Dial(secret)
	if err != nil {
		return kv.Restored{}, err
	}
	defer admin.Close()
	users.AddAdministrator(own)
	if users.HandOver { // before the switch, whose response may get lost
		if err := c.Report.HandOver(own.Name, secret); err != nil {
			return kv.Restored{}, fmt.Errorf("print the administrator's token: %w; no key was imported", err)
		}
	}
	res, err := u.sendWith(ctx, users, admin, &own)
	if err != nil || users.HandOver {
		return res, err
	}
	err = admin.DeleteToken(ctx, own.Name)
	if err != nil && !errors.Is(err, kv.ErrNotFound) && kv.AsError(err).Code != kv.CodeUnauthenticated {
		c.Report.Warn(fmt.Sprintf("the restore's own token %s was not revoked: %v", own.Name, err))
	}
	return res, nil
}

// sendWith sends the keys together with the users. admin has the token own, unless that is nil.
//
// If there are no keys, or the users are too big, they go one by one after all keys are verified. The
// upload then needs a token that outlasts them.
func (u upload) sendWith(
	ctx context.Context, users *restore.Users, admin *client.Client, own *kv.Token,
) (kv.Restored, error) {
	switch {
	case !users.OneByOne:
		u.access = users.Changes
		return u.send(ctx)
	case !u.plan.To.RequiresTokens:
		u.client = admin
	case len(users.Replaced) > 0:
		if err := u.client.ChangeAccess(ctx, kv.AccessChange{SetToken: own}); err != nil {
			return kv.Restored{}, fmt.Errorf("create a token for the import: %w; nothing was imported", err)
		}
		u.client = admin
	}
	if _, err := restore.ReadAll(ctx, u.source, kv.Range{}); err != nil {
		return kv.Restored{}, fmt.Errorf("nothing was changed: %w", err)
	}
	if err := users.Apply(ctx, u.client); err != nil {
		return kv.Restored{}, fmt.Errorf("%w; no key has changed, but some tokens may have", err)
	}
	return u.send(ctx)
}

// newAdministrator returns a user with the role root that ends after ownTokenTTL, and its token.
func newAdministrator(purpose string) (t kv.Token, secret string) {
	secret = client.NewToken()
	t = kv.NewUser(purpose+"-"+strings.ToLower(rand.Text()[:8]), "").WithPolicies(kv.Root)
	t.Hash, t.ExpiresAt = kv.HashToken(secret), time.Now().Add(ownTokenTTL).UTC()
	return t, secret
}
