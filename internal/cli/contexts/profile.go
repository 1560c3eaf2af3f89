package contexts

import (
	"cmp"
	"slices"

	"github.com/settkv/sett/client"
)

// Profile says where a cluster is and how to log in. It comes from the command line, from the environment or from a
// context. CACert, Cert and Key are paths, or the PEM text itself.
type Profile struct {
	Endpoints []string `json:"endpoints"`
	Token     string   `json:"token,omitempty"`
	TokenFile string   `json:"token_file,omitempty"`
	CACert    string   `json:"cacert,omitempty"`
	Cert      string   `json:"cert,omitempty"`
	Key       string   `json:"key,omitempty"`
}

// or returns p with its empty parts taken from other.
func (p Profile) or(other Profile) Profile {
	if len(p.Endpoints) == 0 {
		p.Endpoints = other.Endpoints
	}
	if p.Token == "" && p.TokenFile == "" {
		p.Token, p.TokenFile = other.Token, other.TokenFile
	}
	p.CACert, p.Cert, p.Key = cmp.Or(p.CACert, other.CACert), cmp.Or(p.Cert, other.Cert), cmp.Or(p.Key, other.Key)
	return p
}

// covers reports whether all endpoints are among those of p.
func (p Profile) covers(endpoints []string) bool {
	ours, badOurs := p.URLs()
	theirs, badTheirs := Profile{Endpoints: endpoints}.URLs()
	foreign := func(e string) bool { return !slices.Contains(ours, e) }
	return badOurs == nil && badTheirs == nil && !slices.ContainsFunc(theirs, foreign)
}

// URLs returns the endpoints in the form that a client uses, or an error if a client would reject them.
func (p Profile) URLs() ([]string, error) {
	cl, err := client.New(client.Config{Endpoints: p.Endpoints})
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	return cl.Endpoints(), nil
}
