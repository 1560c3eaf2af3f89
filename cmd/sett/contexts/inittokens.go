package contexts

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// adminPolicy has a name that no backup is likely to use for fewer rights. A restore would leave its tokens out.
const adminPolicy = "sett-admin"

// initName matches the names of makeToken, and those that it gave up to 0.3.0.
var initName = regexp.MustCompile(`^(init-.*@.*|admin)-[a-z2-7]{8}$`)

// makeToken makes an administrator's token. The end of its name is random, so that it replaces no token, and a restore
// does not replace it.
func makeToken(ctx context.Context, cl *client.Client, owner string) (name, token string, err error) {
	owner = regexp.MustCompile(`[^\pL\pN.@-]`).ReplaceAllString(owner, "_")
	name, token = "init-"+owner+"-"+strings.ToLower(rand.Text()[:8]), client.NewToken()
	put := func(policy string) error {
		existing, err := cl.Policy(ctx, policy)
		if errors.Is(err, kv.ErrNotFound) {
			err = cl.PutPolicy(ctx, kv.Policy{Name: policy, Cluster: []kv.Permission{kv.PermissionAuth}})
		} else if err == nil && !existing.Has(kv.PermissionAuth) {
			err = kv.Errorf(kv.CodeConflict, "the policy %s is not for administrators", policy)
		}
		if err != nil {
			return err
		}
		return cl.PutToken(ctx, name, policy, token, time.Time{})
	}
	// The policy of that name on a standby is the source's.
	err = put(adminPolicy)
	if errors.Is(err, kv.ErrConflict) || errors.Is(err, kv.ErrStandby) {
		err = put(name)
	}
	return name, token, err
}

// Revoke revokes the tokens that sett init has made in c, except the one named keep. It calls revoked for each. The
// error names those that stay.
func (c *FormedCluster) Revoke(ctx context.Context, keep string, revoked func(name string)) error {
	return with(c.access, func(cl *client.Client) error {
		tokens, err := cl.Tokens(ctx)
		for _, t := range tokens {
			if t.Name == keep || !initName.MatchString(t.Name) || t.Policy != adminPolicy && t.Policy != t.Name {
				continue
			}
			if failed := cl.DeleteToken(ctx, t.Name); failed != nil {
				err = errors.Join(err, fmt.Errorf("the token %s may still be valid: %w", t.Name, failed))
			} else {
				revoked(t.Name)
			}
		}
		return err
	})
}
