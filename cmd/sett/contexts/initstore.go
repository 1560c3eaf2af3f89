package contexts

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/files"
)

// Stored is the context of a cluster.
type Stored struct {
	Name string
	Profile
	// NewToken is the name of the token that was made for it, or "".
	NewToken string
}

// store is one run of Target.Store.
type store struct {
	*InitTarget
	cluster *FormedCluster
	path    string // of the file of contexts
}

func (s *store) tokenFile(name string) string { return TokenFile(s.path, name) }

// Store creates or refreshes the context of c in the file at path, and selects it if none is selected. name may be
// empty. The authority and the token are files beside path, so that other programs can use them.
// The endpoints tell a context's cluster. A stored cluster id would change after the loss of all disks.
func (t *InitTarget) Store(ctx context.Context, c *FormedCluster, path, name string) (out Stored, err error) {
	s := &store{InitTarget: t, cluster: c, path: path}
	err = Update(path, func(f *File) error { // its lock keeps two commands from making two tokens
		name, token, err := s.choose(ctx, f, name)
		if err != nil {
			return err
		}
		if t.Revokes {
			token = ""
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
		case c.Closed != "": // the other nodes reject this machine
			out.Endpoints = out.Endpoints[:1]
		default:
			errs := t.probeAll(ctx, out.Endpoints, t.Trust.RootCAs)
			out.Endpoints, err = t.oneEach(c, t.usable(out.Endpoints, errs)), errs[0]
		}
		f.Contexts[name], f.Current = out.Profile, cmp.Or(f.Current, name)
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
	dir := filepath.Dir(s.tokenFile(out.Name))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if token == "" && !s.cluster.Open {
		err := with(s.cluster.access, func(cl *client.Client) (err error) {
			out.NewToken, token, err = makeToken(ctx, cl, s.Owner)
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
	err = with(s.cluster.access, func(cl *client.Client) error {
		record := append([]string{cl.Fingerprint(ctx)}, out.Endpoints...)
		return files.Replace(clusterFile(s.path, out.Name), []byte(strings.Join(record, "\n")))
	})
	if err != nil {
		return err
	}
	out.CACert = filepath.Join(dir, "ca.pem")
	if err := files.Replace(out.CACert, ca); err != nil {
		return err
	}
	return os.Chmod(out.CACert, 0o644) // it is public, and copies keep the mode
}
