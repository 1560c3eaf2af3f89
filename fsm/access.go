package fsm

import (
	"crypto/sha256"
	"maps"
	"slices"
	"time"

	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/internal/state/command"
	"github.com/settkv/sett/kv"
)

// access has the policies and tokens. It is replaced, never changed. Policies and tokens are metadata: no backup has
// them, and a restore leaves them as they are.
type access struct {
	accessJSON
	policies map[string]kv.Policy
	tokens   map[string]kv.Token
	names    map[[sha256.Size]byte]string // of the tokens, by their hashes
	sums     map[string]string            // of the policies, by their names; see policySum
}

const (
	// maxRuleBytes bounds the memory of all rules, and ruleBytes estimates that of a rule without its prefix.
	maxRuleBytes = 32 << 20
	ruleBytes    = 256
)

// accessJSON is stored as metaAccess.
type accessJSON struct {
	Enabled bool `json:"enabled"`
	// EnabledAt is the cluster time in milliseconds at which Enabled was set. It is 0 below the third feature level.
	EnabledAt uint64 `json:"enabled_at,omitempty"`
}

func newAccess() *access {
	return &access{policies: map[string]kv.Policy{}, tokens: map[string]kv.Token{}, names: map[[sha256.Size]byte]string{}, sums: map[string]string{}}
}

// changeAccess applies c. A retried change has no effect.
func (b *batch) changeAccess(c kv.AccessChange) Result {
	old := b.f.metadata.access
	next := &access{old.accessJSON, maps.Clone(old.policies), maps.Clone(old.tokens), maps.Clone(old.names), maps.Clone(old.sums)}
	if c.Enable && !old.Enabled {
		next.Enabled = true
		if b.f.state.Level >= command.ThirdLevel {
			next.EnabledAt = b.f.state.Clock
		}
	}
	writes := map[string][]byte{metaAccess: codec.EncodeJSON(next.accessJSON)}
	if c.Enable && old.Enabled && (c.SetToken == nil || old.names[c.SetToken.Hash] != c.SetToken.Name) {
		return rejected(kv.CodeConflict, "tokens are in use already; the first administrator's token was printed when they were enabled")
	}
	if p := c.SetPolicy; p != nil {
		if _, ok := next.policies[p.Name]; !ok && len(next.policies) >= kv.MaxAccessEntries {
			return rejected(kv.CodeConflict, "there are %d policies already; delete some", kv.MaxAccessEntries)
		}
		next.policies[p.Name] = *p
		if next.memory() > maxRuleBytes {
			return rejected(kv.CodeConflict, "the policies have too many prefixes together; delete policies, or give them fewer prefixes")
		}
		writes[metaPolicies+p.Name] = codec.EncodeJSON(p)
		next.sums[p.Name] = policySum(writes[metaPolicies+p.Name])
	}
	if name := c.DropPolicy; name != "" {
		for _, t := range slices.Sorted(maps.Keys(next.tokens)) {
			if next.tokens[t].Policy == name {
				return rejected(kv.CodeConflict, "the token %s has the policy %s; give it another one, or revoke it", t, name)
			}
		}
		if _, ok := next.policies[name]; ok { // a name that no policy has may be too long for the database
			delete(next.policies, name)
			delete(next.sums, name)
			writes[metaPolicies+name] = nil
		}
	}
	if t := c.SetToken; t != nil {
		was, exists := next.tokens[t.Name]
		_, known := next.policies[t.Policy]
		switch other, taken := next.names[t.Hash]; {
		case !known:
			return rejected(kv.CodeInvalidArgument, "there is no policy %s", t.Policy)
		case taken && other != t.Name:
			return rejected(kv.CodeConflict, "the token %s has this hash already; make another token", other)
		case !exists && len(next.tokens) >= kv.MaxAccessEntries:
			return rejected(kv.CodeConflict, "there are %d tokens already; revoke some", kv.MaxAccessEntries)
		}
		if exists {
			delete(next.names, was.Hash)
		}
		next.tokens[t.Name], next.names[t.Hash] = *t, t.Name
		writes[metaTokens+t.Name] = codec.EncodeJSON(t)
	}
	if name := c.DropToken; name != "" {
		if t, ok := next.tokens[name]; ok {
			delete(next.names, t.Hash)
			delete(next.tokens, name)
			writes[metaTokens+name] = nil
		}
	}
	if next.Enabled && !next.administered() {
		return rejected(kv.CodeConflict, command.MsgLastAdministrator)
	}
	for name, v := range writes {
		b.set(name, v)
	}
	b.f.metadata.access = next
	return Result{}
}

// memory estimates the size of the rules of all policies.
func (a *access) memory() (n int) {
	for _, p := range a.policies {
		for _, r := range p.Rules {
			n += ruleBytes + len(r.Prefix)
		}
	}
	return n
}

// administered reports whether a token without an expiry can change tokens.
func (a *access) administered() bool {
	for _, t := range a.tokens {
		p := a.policies[t.Policy]
		if t.ExpiresAt.IsZero() && p.Has(kv.PermissionAuth) {
			return true
		}
	}
	return false
}

// Access is a view of the policies and tokens at one moment. Views of equal state are equal.
type Access struct{ a *access }

// Access returns the policies and tokens that are in force.
func (f *FSM) Access() Access { return Access{f.pub.Load().access} }

// Enabled reports whether requests need a token.
func (a Access) Enabled() bool { return a.a.Enabled }

// Token returns the token with a hash and its policy. It doesn't look at the token's end.
func (a Access) Token(hash [sha256.Size]byte) (t kv.Token, p kv.Policy, ok bool) {
	t, ok = a.a.tokens[a.a.names[hash]]
	return t, a.a.policies[t.Policy], ok
}

// Named returns the token with a name. It doesn't look at the token's end.
func (a Access) Named(name string) (t kv.Token, ok bool) {
	t, ok = a.a.tokens[name]
	return t, ok
}

// Tokens returns all tokens by name.
func (a Access) Tokens() []kv.Token { return sorted(a.a.tokens) }

// Policies returns all policies by name.
func (a Access) Policies() []kv.Policy { return sorted(a.a.policies) }

func sorted[V any](m map[string]V) []V {
	out := make([]V, 0, len(m))
	for _, name := range slices.Sorted(maps.Keys(m)) {
		out = append(out, m[name])
	}
	return out
}

// Permit names the rules that allowed a command: the hash of a token, followed by that of its policy (ADR 0034).
type Permit string

const (
	// PermitOpen holds while requests need no token.
	PermitOpen Permit = ""
	// PermitAlways is the permit of nodes and of the bearers of the cluster secret.
	PermitAlways Permit = "*"

	policySumBytes = 16
)

// policySum returns the hash of a stored policy.
func policySum(stored []byte) string {
	sum := sha256.Sum256(stored)
	return string(sum[:policySumBytes])
}

// Permit returns the permit of one of a's tokens.
func (a Access) Permit(t kv.Token) Permit { return Permit(string(t.Hash[:]) + a.a.sums[t.Policy]) }

// CheckPermit returns an error if p doesn't hold at the cluster time now. The node that allowed the command must then
// decide again.
func (a Access) CheckPermit(p Permit, now time.Time) *kv.Error {
	if p == PermitAlways || !a.Enabled() {
		return nil
	}
	var hash [sha256.Size]byte
	sum := string(p[copy(hash[:], p):])
	t, policy, ok := a.Token(hash)
	// A token with the permission auth may do everything, so a change of its policy doesn't void its permit. Otherwise
	// the bearer of a stolen token could delay its revocation by changing the administrator's policy.
	if ok && (sum == a.a.sums[t.Policy] || policy.Has(kv.PermissionAuth)) && (t.ExpiresAt.IsZero() || now.Before(t.ExpiresAt)) {
		return nil
	}
	return errPermit()
}

func errPermit() *kv.Error {
	e := kv.NotApplied(kv.CodeNotReady, "the token or its policy has just changed; try again")
	e.RetryAfter = time.Second
	return e
}
