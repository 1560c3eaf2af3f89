package contexts

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

const defaultName = "default"

// choose returns the name of the cluster's context, which is free or this cluster's already, and its token if that is
// still an administrator's. wanted may be empty.
func (s *store) choose(ctx context.Context, f *File, wanted string) (name, token string, err error) {
	for _, name := range append([]string{f.Current}, f.Names()...) {
		p, exists := f.Contexts[name]
		// A context with a token that the user has stored may be meant to have fewer permissions.
		ours := p.TokenFile == s.tokenFile(name) || !hasToken(p) || !s.proves()
		if !exists || wanted != name && (wanted != "" || !ours) || !s.leadsHere(ctx, p) {
			continue
		}
		if !hasToken(p) || !s.proves() {
			return name, "", nil
		}
		// A tunnel can lead one address to different clusters. A new secret keeps the token, and the loss of all disks
		// keeps the authority.
		token, err = s.workingToken(ctx, p)
		if err != nil || token != "" || s.hasAuthority(p) {
			return name, token, err
		}
	}
	taken := func(name string) bool { return slices.Contains(f.Names(), name) }
	if taken(wanted) {
		return "", "", fmt.Errorf("the context %s may belong to another cluster: give --context another name, "+
			"or run sett context delete %[1]s", wanted)
	}
	if wanted != "" {
		return wanted, "", nil
	}
	name = defaultName
	for i := 2; taken(name); i++ {
		name = defaultName + "-" + strconv.Itoa(i)
	}
	return name, "", nil
}

func hasToken(p Profile) bool { return p.Token != "" || p.TokenFile != "" }

// leadsHere reports whether p has an endpoint of the cluster, and none at which something else responds.
func (s *store) leadsHere(ctx context.Context, p Profile) bool {
	known := s.endpoints(s.cluster)
	urls, _ := p.URLs() // bad endpoints lead nowhere
	if !s.proves() && hasToken(p) {
		return slices.Contains(urls, s.Endpoint) // such a context is only selected
	}
	var others []string
	for _, e := range urls {
		e = s.scheme() + "://" + hostPort(e)
		if !slices.Contains(known, e) { // the cluster may have turned TLS on
			others = append(others, e)
		}
	}
	foreign := func(_ int, e string) bool { return s.isForeign(ctx, e) }
	return len(others) < len(urls) && !slices.Contains(wait.Each(others, foreign), true)
}

// isForeign reports whether something responds at endpoint that may be another cluster.
func (s *store) isForeign(ctx context.Context, endpoint string) bool {
	cfg, err := s.access(ctx, endpoint)
	if err != nil {
		return !isUnreachable(err)
	}
	var info kv.ClusterInfo
	err = with(cfg, func(cl *client.Client) (err error) {
		ctx, cancel := context.WithTimeout(ctx, probeWithin)
		defer cancel()
		info, err = cl.Cluster(ctx)
		return err
	})
	return err != nil || info.ID != "" && info.ID != s.cluster.Info.ID
}

// workingToken returns the token of p if it is an administrator's in the cluster, and otherwise "".
func (s *store) workingToken(ctx context.Context, p Profile) (string, error) {
	cfg := s.cluster.access
	cfg.Token, _, _ = Profile{Token: p.Token, TokenFile: p.TokenFile}.Credentials(input.ReadFile)
	if cfg.Token == "" { // its file is lost
		return "", nil
	}
	err := with(cfg, func(cl *client.Client) error {
		_, err := cl.Tokens(ctx) // only an administrator may list them
		return err
	})
	if hasCode(err, kv.CodeUnauthenticated) || hasCode(err, kv.CodeForbidden) {
		return "", nil
	}
	return cfg.Token, err
}

// hasAuthority reports whether p trusts the authority of one of the secrets.
func (s *store) hasAuthority(p Profile) bool {
	stored, _ := input.ReadFile(p.CACert) // an unreadable file has no authority
	return slices.ContainsFunc(s.Secrets, func(secret []byte) bool {
		text, err := certs.DerivedCA([][]byte{secret})
		return err == nil && bytes.Contains(stored, text)
	})
}
