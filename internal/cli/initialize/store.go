package initialize

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/internal/cli/contexts"
	"github.com/settkv/sett/kv"
)

// adminPolicy has a name that no backup is likely to use for fewer rights. A restore would leave its tokens out.
const adminPolicy = "sett-admin"

// Stored is the context of a cluster.
type Stored struct {
	Name string
	contexts.Profile
	// NewToken is the name of the token that was made for it, or "".
	NewToken string
}

// store is one run of Target.Store.
type store struct {
	*Target
	cluster *Cluster
	dir     string // of the file of contexts
}

func (s *store) tokenFile(name string) string { return filepath.Join(s.dir, name, "token") }

// Store creates or refreshes the context of c in the file at path, and selects it. name may be empty. The authority and
// the token are files beside path, so that other programs can use them.
func (t *Target) Store(ctx context.Context, c *Cluster, path, name string) (out Stored, err error) {
	s := &store{Target: t, cluster: c}
	s.dir, err = filepath.Abs(filepath.Dir(path))
	if err != nil {
		return out, err
	}
	err = contexts.Update(path, func(f *contexts.File) error { // its lock keeps two commands from making two tokens
		name, token, err := s.choose(ctx, f, name)
		if err != nil {
			return err
		}
		out = Stored{Name: name, Profile: t.Given}
		out.Endpoints = t.endpoints(c)
		switch {
		case t.proves():
			err = s.addCredentials(ctx, &out, token)
		case hasToken(f.Contexts[name]):
			out.Profile = f.Contexts[name]
		case !c.Open:
			return errors.New("it needs a token, and sett init makes one only with TLS and --cluster-secret-file; " +
				"store yours with sett context set")
		default:
			errs := t.probeAll(ctx, out.Endpoints, t.Trust.RootCAs)
			out.Endpoints, err = t.oneEach(c, t.usable(out.Endpoints, errs)), errs[0]
		}
		if err == nil && f.Current != "" && f.Current != name {
			t.Warn("commands and jobs without --context go to this cluster from now on; to keep them at the other, " +
				"run sett context use " + f.Current)
		}
		f.Contexts[name], f.Current = out.Profile, name
		return err
	})
	return out, err
}

// addCredentials writes the files of out. It makes a token if the cluster needs one, and token is empty.
func (s *store) addCredentials(ctx context.Context, out *Stored, token string) error {
	usable, ca, err := s.verified(ctx, out.Endpoints)
	// After the end of ctx, the endpoints of another cluster have looked unreachable.
	if err := cmp.Or(ctx.Err(), err); err != nil {
		return err
	}
	dir := filepath.Join(s.dir, out.Name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if token == "" && !s.cluster.Open {
		err := with(s.cluster.access, func(cl *client.Client) (err error) {
			out.NewToken, token, err = makeToken(ctx, cl)
			return err
		})
		if err != nil {
			return err
		}
	}
	if token != "" {
		out.TokenFile = s.tokenFile(out.Name)
		if err := files.Replace(out.TokenFile, []byte(token+"\n")); err != nil {
			return err
		}
	}
	out.Endpoints, out.CACert = s.oneEach(s.cluster, usable), ""
	if ca == nil {
		return nil
	}
	out.CACert = filepath.Join(dir, "ca.pem")
	if err := files.Replace(out.CACert, ca); err != nil {
		return err
	}
	return os.Chmod(out.CACert, 0o644) // it is public, and copies keep the mode
}

// makeToken makes an administrator's token. Its name is random, so that it replaces no token, and a restore does not
// replace it.
func makeToken(ctx context.Context, cl *client.Client) (name, token string, err error) {
	name, token = "admin-"+strings.ToLower(rand.Text()[:8]), client.NewToken()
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
