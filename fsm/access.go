package fsm

import (
	"crypto/sha256"
	"maps"
	"slices"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/access"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
)

// accessTable has the policies and tokens. It is replaced, never changed. Policies and tokens are metadata: a restore into
// a running cluster leaves them as they are, unless its switch has changes for them.
type accessTable struct {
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
	// Changes counts the changes since the third feature level.
	Changes uint64 `json:"changes,omitempty"`
	// NeverRevoked is that of kv.AccessState. It needs the fourth feature level.
	NeverRevoked bool `json:"never_revoked,omitempty"`
}

func newAccess() *accessTable {
	return &accessTable{policies: map[string]kv.Policy{}, tokens: map[string]kv.Token{}, names: map[[sha256.Size]byte]string{}, sums: map[string]string{}}
}

// changeAccess applies c. A retried change without an Edit leaves the same tokens and policies.
func (b *batch) changeAccess(c kv.AccessChange) Result {
	old := b.f.metadata.access
	if c.Enable && old.Enabled && (c.SetToken == nil || old.names[c.SetToken.Hash] != c.SetToken.Name) {
		return rejected(kv.CodeConflict, "tokens are in use already; the first administrator's token was printed when they were enabled")
	}
	d := b.beginAccess()
	r := d.change(c, b.f.state.Level)
	if r.Err == nil {
		r.Err = b.checkSizes(d)
	}
	switch {
	case r.Err != nil:
	case d.locksOut():
		r = rejected(kv.CodeConflict, command.MsgLastAdministrator)
	case !b.f.metadata.role.takesWrites():
		r.Err = b.claimAccess(d)
	}
	if r.Err == nil {
		b.storeAccess(d)
	}
	return r
}

func (b *batch) beginAccess() draft {
	old := b.f.metadata.access
	next := &accessTable{
		old.accessJSON, maps.Clone(old.policies), maps.Clone(old.tokens), maps.Clone(old.names), maps.Clone(old.sums),
	}
	if b.f.state.Level >= feature.Users {
		next.Changes++
	}
	return draft{accessTable: next, writes: map[string][]byte{}, rules: new(old.memory())}
}

func (a *accessTable) locksOut() bool {
	return a.Enabled && access.State{Policies: a.policies, Tokens: a.tokens}.Administrator() == ""
}

func (b *batch) storeAccess(d draft) {
	if d.Enabled && !b.f.metadata.access.Enabled && b.f.state.Level >= feature.KeyAliases {
		d.EnabledAt = b.f.state.Clock
	}
	b.noteRevoked(d)
	b.set(metaAccess, codec.EncodeJSON(d.accessJSON))
	for name, v := range d.writes {
		b.set(name, v)
	}
	b.f.metadata.access = d.accessTable
}

// draft is an access that no reader has yet, with the entries of the metadata that have changed.
type draft struct {
	*accessTable
	writes map[string][]byte
	since  uint64 // for a new user, if it is not 0
	rules  *int   // the result of memory, kept up to date
}

// change applies all of c. The caller checks that an administrator remains.
func (d draft) change(c kv.AccessChange, level uint64) Result {
	d.Enabled = d.Enabled || c.Enable
	if level >= feature.EndedLogins {
		d.since = d.bringSince(c)
		d.NeverRevoked = d.NeverRevoked || len(d.tokens) == 0
	}
	r := d.apply(c)
	if r.Err == nil && c.Edit != nil {
		r = d.edit(c.Edit)
	}
	return r
}

func (d draft) edit(e *kv.AccessEdit) (r Result) {
	s := access.State{Enabled: d.Enabled, Policies: d.policies, Tokens: d.tokens}
	changes, err := s.Plan(e)
	if err != nil {
		return Result{Err: err}
	}
	for i := 0; i < len(changes) && r.Err == nil; i++ {
		r = d.apply(changes[i])
	}
	d.Enabled = e.Kind == kv.EditEnable || d.Enabled && e.Kind != kv.EditDisable
	return r
}

// apply sets and drops the policies and tokens of c.
func (d draft) apply(c kv.AccessChange) Result {
	if p := c.SetPolicy; p != nil {
		if _, ok := d.policies[p.Name]; !ok && len(d.policies) >= kv.MaxAccessEntries {
			return rejected(kv.CodeConflict, "there are %d policies already; delete some", kv.MaxAccessEntries)
		}
		d.setPolicy(p)
		if *d.rules > maxRuleBytes {
			return rejected(kv.CodeConflict, "the policies have too many prefixes together; delete policies, or give them fewer prefixes")
		}
	}
	if name := c.DropPolicy; name != "" {
		for _, t := range sorted(d.tokens) {
			if slices.Contains(t.Policies(), name) {
				return rejected(kv.CodeConflict, "the token %s has the policy %s; give it another one, or revoke it", t.Name, name)
			}
		}
		d.dropPolicy(name)
	}
	if c.SetToken != nil {
		if r := d.setToken(*c.SetToken, c.KeepSecret); r.Err != nil {
			return r
		}
	}
	d.dropToken(c.DropToken)
	return Result{}
}

func (d draft) setPolicy(p *kv.Policy) {
	*d.rules += memoryOf(*p) - memoryOf(d.policies[p.Name])
	d.policies[p.Name] = *p
	d.writes[metaPolicies+p.Name] = codec.EncodeJSON(p)
	d.sums[p.Name] = policySum(d.writes[metaPolicies+p.Name])
}

func (d draft) dropPolicy(name string) {
	if _, ok := d.policies[name]; ok { // a name that no policy has may be too long for the database
		*d.rules -= memoryOf(d.policies[name])
		delete(d.policies, name)
		delete(d.sums, name)
		d.writes[metaPolicies+name] = nil
	}
}

func (d draft) dropToken(name string) {
	if t, ok := d.tokens[name]; ok {
		delete(d.names, t.Hash)
		delete(d.tokens, t.Name)
		d.writes[metaTokens+t.Name] = nil
		d.NeverRevoked = false
	}
}

func (d draft) setToken(t kv.Token, keepSecret bool) Result {
	for _, name := range t.Policies() {
		if _, known := d.policies[name]; !known && (name != kv.Root || !t.User) {
			return rejected(kv.CodeInvalidArgument, "there is no policy %s", name)
		}
	}
	was, exists := d.tokens[t.Name]
	if keepSecret && exists && was.Password == t.Password {
		t.Hash = was.Hash
	}
	switch other, taken := d.names[t.Hash]; {
	case taken && other != t.Name:
		return rejected(kv.CodeConflict, "the token %s has this hash already; make another token", other)
	case !exists && len(d.tokens) >= kv.MaxAccessEntries:
		return rejected(kv.CodeConflict, "there are %d tokens already; revoke some", kv.MaxAccessEntries)
	}
	if t.Since = was.Since; t.User && (t.Hash != was.Hash || t.Password != was.Password) {
		t.Since = Access{d.accessTable}.Revision()
	}
	if exists {
		delete(d.names, was.Hash)
		d.NeverRevoked = d.NeverRevoked && t.Hash == was.Hash
	} else if d.since != 0 {
		t.Since = d.since
	}
	d.tokens[t.Name], d.names[t.Hash] = t, t.Name
	d.writes[metaTokens+t.Name] = codec.EncodeJSON(t)
	return Result{}
}

// policyOf returns what the policies of t allow together.
func (a *accessTable) policyOf(t kv.Token) kv.Policy {
	if p, ok := a.policies[t.Policy]; ok && t.MorePolicies == "" {
		return p
	}
	return kv.Union(access.State{Policies: a.policies}.PoliciesOf(t))
}

// sumOf returns the hash of the policies of t.
func (a *accessTable) sumOf(t kv.Token) string {
	if t.MorePolicies == "" {
		return a.sums[t.Policy]
	}
	var sums []byte
	for _, name := range t.Policies() {
		sums = append(sums, a.sums[name]...)
	}
	return policySum(sums)
}

// memory estimates the size of the rules of all policies.
func (a *accessTable) memory() (n int) {
	for _, p := range a.policies {
		n += memoryOf(p)
	}
	return n
}

func memoryOf(p kv.Policy) (n int) {
	for _, r := range p.Rules {
		n += ruleBytes + len(r.Prefix)
	}
	for _, r := range p.Ranges {
		n += ruleBytes + len(r.Range.Start) + len(r.Range.End)
	}
	return n
}

// Access is a view of the policies and tokens at one moment. Views of equal state are equal.
type Access struct{ a *accessTable }

// Access returns the policies and tokens that are in force.
func (rd *Reader) Access() Access { return Access{rd.pub.Load().access} }

// Enabled reports whether requests need a token.
func (a Access) Enabled() bool { return a.a.Enabled }

// Revision rises with each change of the tokens and policies, from the third feature level on. It begins at 1.
func (a Access) Revision() uint64 { return a.a.Changes + 1 }

// Token returns the token with a hash, and the union of its policies. It doesn't look at the token's end.
func (a Access) Token(hash [sha256.Size]byte) (t kv.Token, p kv.Policy, ok bool) {
	t, ok = a.a.tokens[a.a.names[hash]]
	return t, a.a.policyOf(t), ok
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

// Permit names the rules that allowed a command: the hash of a token, followed by that of its policies (docs/design/gate.md).
type Permit = command.Permit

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
func (a Access) Permit(t kv.Token) Permit { return Permit(string(t.Hash[:]) + a.a.sumOf(t)) }

// CheckPermit returns an error if p doesn't hold at the cluster time now. The node that allowed the command must then
// decide again.
func (a Access) CheckPermit(p Permit, now time.Time) *kv.Error {
	if p == PermitAlways || p == PermitTakeover || !a.Enabled() {
		return nil
	}
	var hash [sha256.Size]byte
	sum := string(p[copy(hash[:], p):])
	t, policy, ok := a.Token(hash)
	// A token with the permission auth may do everything, so a change of its policy doesn't void its permit. Otherwise
	// the bearer of a stolen token could delay its revocation by changing the administrator's policy.
	if ok && (sum == a.a.sumOf(t) || policy.Has(kv.PermissionAuth)) && (t.ExpiresAt.IsZero() || now.Before(t.ExpiresAt)) {
		return nil
	}
	return errPermit()
}

func errPermit() *kv.Error {
	e := kv.NotApplied(kv.CodeNotReady, "the token or its policy has just changed; try again")
	e.RetryAfter = time.Second
	return e
}
