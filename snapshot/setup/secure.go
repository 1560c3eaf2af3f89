package setup

import (
	"slices"

	"github.com/settkv/sett/internal/access"
	"github.com/settkv/sett/kv"
)

// SecretName is the name of the token and the policy that RequireTokens adds.
const SecretName = "cluster-secret"

// RequireTokens returns the change by which a secure node turns tokens on in a cluster with the state a. The state
// machine demands an administrator. So the change adds one whose token nobody has, in the place of the cluster secret's
// holder. It replaces no token or policy.
func RequireTokens(a kv.AccessState) kv.AccessChange {
	name := SecretName
	for slices.ContainsFunc(a.Tokens, func(t kv.Token) bool { return t.Name == name }) ||
		slices.ContainsFunc(a.Policies, func(p kv.Policy) bool { return p.Name == name }) {
		name += "_"
	}
	return kv.AccessChange{
		SetPolicy: &kv.Policy{Name: name, Cluster: []kv.Permission{kv.PermissionAuth}},
		SetToken:  &kv.Token{Name: name, Policy: name, Hash: kv.RandomHash()},
		Enable:    true,
	}
}

// OnlyAdministrators reports whether each of the tokens has the permission auth.
func OnlyAdministrators(tokens []kv.Token, policies []kv.Policy) bool {
	s := access.State{Policies: map[string]kv.Policy{}}
	for _, p := range policies {
		s.Policies[p.Name] = p
	}
	return !slices.ContainsFunc(tokens, func(t kv.Token) bool {
		policy := kv.Union(s.PoliciesOf(t))
		return !policy.Has(kv.PermissionAuth)
	})
}
