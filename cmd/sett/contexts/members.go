package contexts

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv/input"
)

// clusterFile returns the file in which sett init records the cluster of a context: first its fingerprint, then the
// endpoints. The record is void once the context has other endpoints.
func clusterFile(path, name string) string {
	return filepath.Join(filepath.Dir(TokenFile(path, name)), "cluster")
}

// strangers returns the endpoints that are not in the context p, and don't show that they are nodes of its cluster.
// record is its clusterFile.
func (r Request) strangers(p Profile, record string, endpoints []string) []string {
	unlisted := slices.DeleteFunc(slices.Clone(endpoints), func(e string) bool { return p.covers([]string{e}) })
	if len(unlisted) == 0 || p.CACert == "" || r.OwnCA && r.Name+r.EnvironName == "" {
		return unlisted
	}
	ask := func(_ int, e string) string { return r.fingerprint(p, e) }
	theirs := wait.Each(unlisted, ask)
	if slices.Max(theirs) == "" {
		return unlisted
	}
	ours := wait.Each(p.Endpoints, ask)
	text, _ := os.ReadFile(record) // without it, an endpoint of p must respond
	if lines := strings.Split(string(text), "\n"); slices.Equal(lines[1:], p.Endpoints) {
		ours = append(ours, lines[0])
	}
	ours = slices.Compact(slices.DeleteFunc(ours, func(fingerprint string) bool { return fingerprint == "" }))
	var list []string
	for i, e := range unlisted {
		if !slices.Equal(ours, []string{theirs[i]}) { // an outdated endpoint of p vouches for no other cluster
			list = append(list, e)
		}
	}
	return list
}

// fingerprint asks an endpoint without a token. It returns "" unless the CA of p verifies the node.
func (r Request) fingerprint(p Profile, endpoint string) string {
	_, trust, err := Profile{CACert: p.CACert, Cert: p.Cert, Key: p.Key}.Credentials(input.ReadFile)
	if err != nil {
		return ""
	}
	cl, err := client.New(client.Config{Endpoints: []string{endpoint}, TLS: trust, Timeout: r.Patience})
	if err != nil || !strings.HasPrefix(cl.Endpoints()[0], "https://") {
		return ""
	}
	defer cl.Close()
	return cl.Fingerprint(context.Background())
}
