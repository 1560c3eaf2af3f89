package wire

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/kv"
)

// Policy is the JSON form of a kv.Policy.
type Policy struct {
	Name     string          `json:"name,omitzero"` // in responses; a request has it in its path
	Prefixes []Rule          `json:"prefixes"`
	Cluster  []kv.Permission `json:"cluster"`
	Ranges   []RangeRule     `json:"ranges,omitzero"`
}

// RangeRule is the JSON form of a kv.RangeRule. With Unbounded, a missing or empty bound is none.
type RangeRule struct {
	Start       text            `json:"start,omitzero"`
	StartBase64 blob            `json:"start_base64,omitzero"`
	End         text            `json:"end,omitzero"`
	EndBase64   blob            `json:"end_base64,omitzero"`
	Unbounded   bool            `json:"unbounded,omitzero"`
	Rights      []kv.Permission `json:"rights"`
}

func newRangeRule(r kv.RangeRule) RangeRule {
	r.Range = r.Range.Short()
	f := RangeRule{Rights: append([]kv.Permission{}, r.Rights...), Unbounded: r.Range.HasEmptyBound()}
	f.Start, f.StartBase64 = split(r.Range.Start)
	f.End, f.EndBase64 = split(r.Range.End)
	return f
}

func (f *RangeRule) rule() (r kv.RangeRule, err error) {
	start, badStart := join(f.Start, f.StartBase64)
	end, badEnd := join(f.End, f.EndBase64)
	if err := cmp.Or(badStart, badEnd); err != nil {
		return r, badBody("has a bad range: %v", err)
	}
	if (start == nil || end == nil) && !f.Unbounded {
		return r, badBody(`has a range without a start or an end; give both, or "unbounded":true`)
	}
	bounds := kv.Range{Start: string(start), End: string(end)}
	return kv.RangeRule{Range: bounds, Rights: lowered(f.Rights), Unbounded: f.Unbounded}, nil
}

// Rule is the JSON form of a kv.Rule.
type Rule struct {
	Prefix       text            `json:"prefix,omitzero"`
	PrefixBase64 blob            `json:"prefix_base64,omitzero"`
	All          bool            `json:"all,omitzero"`
	Rights       []kv.Permission `json:"rights"`
}

// NewPolicy returns the JSON form of p.
func NewPolicy(p kv.Policy) Policy {
	f := Policy{Name: p.Name, Prefixes: make([]Rule, len(p.Rules)), Cluster: append([]kv.Permission{}, p.Cluster...)}
	for i, r := range p.Rules {
		f.Prefixes[i].Prefix, f.Prefixes[i].PrefixBase64 = split(r.Prefix)
		f.Prefixes[i].All = r.Prefix == ""
		f.Prefixes[i].Rights = append([]kv.Permission{}, r.Rights...)
	}
	for _, r := range p.Ranges {
		f.Ranges = append(f.Ranges, newRangeRule(r))
	}
	return f
}

// Policy returns the policy with a name that f describes.
func (f *Policy) Policy(name string) (kv.Policy, error) {
	p, err := f.unchecked(name)
	return p, cmp.Or(err, p.Check())
}

func (f *Policy) unchecked(name string) (kv.Policy, error) {
	p := kv.Policy{Name: name, Cluster: lowered(f.Cluster)}
	for _, r := range f.Prefixes {
		prefix, err := join(r.Prefix, r.PrefixBase64)
		if err != nil {
			return p, badBody("has a bad prefix: %v", err)
		}
		if prefix == nil && !r.All {
			return p, badBody(`has a rule without a prefix; "all":true means all keys`)
		}
		p.Rules = append(p.Rules, kv.Rule{Prefix: string(prefix), Rights: lowered(r.Rights), All: r.All})
	}
	for _, r := range f.Ranges {
		rule, err := r.rule()
		if err != nil {
			return p, err
		}
		p.Ranges = append(p.Ranges, rule)
	}
	return p, nil
}

// lowered returns the permissions in lower case.
func lowered(permissions []kv.Permission) []kv.Permission {
	if permissions == nil {
		return nil
	}
	return mapped(permissions, func(p kv.Permission) kv.Permission { return kv.Permission(strings.ToLower(string(p))) })
}

// Policies lists all policies.
type Policies struct {
	Policies []Policy `json:"policies"`
}

// NewPolicies returns the list of all policies.
func NewPolicies(policies []kv.Policy) Policies { return Policies{mapped(policies, NewPolicy)} }

// Tokens lists all tokens.
type Tokens struct {
	Tokens []Token `json:"tokens"`
}

// NewTokens returns the list of all tokens.
func NewTokens(tokens []kv.Token) Tokens { return Tokens{mapped(tokens, NewToken)} }

// Token is the JSON form of a kv.Token. SHA256 is in hex, and only in requests.
type Token struct {
	Name      string    `json:"name,omitzero"` // in responses; a request has it in its path
	Policy    string    `json:"policy"`
	SHA256    string    `json:"sha256,omitzero"`
	ExpiresAt time.Time `json:"expires_at,omitzero"`
	// Policies has all policies of a token with several. It is a pointer, so that tokens can be compared.
	Policies *[]string `json:"policies,omitzero"`
	User     bool      `json:"user,omitzero"`
	// PasswordHash is only in requests and in an AccessState.
	PasswordHash string `json:"password_hash,omitzero"`
	// Rotate asks to change only the SHA256 of an existing token.
	Rotate bool `json:"rotate,omitzero"`
	// LoginsSince is the kv.Token.Since of a user of another cluster. It is only in requests.
	LoginsSince uint64 `json:"logins_since,omitzero"`
}

// AccessState is the JSON form of a kv.AccessState.
type AccessState struct {
	Enabled  bool     `json:"auth_enabled"`
	Revision uint64   `json:"auth_revision"`
	Policies []Policy `json:"policies"`
	Tokens   []Token  `json:"tokens"`

	NeverRevoked bool `json:"never_revoked,omitzero"`
}

// NewAccessState returns the JSON form of a, with the hashes of the passwords.
func NewAccessState(a kv.AccessState) AccessState {
	f := AccessState{a.Enabled, a.Revision, mapped(a.Policies, NewPolicy), mapped(a.Tokens, NewToken), a.NeverRevoked}
	for i, t := range a.Tokens {
		f.Tokens[i].PasswordHash = t.Password
	}
	return f
}

// AccessState returns the state that f describes.
func (f *AccessState) AccessState() (kv.AccessState, error) {
	a := kv.AccessState{Enabled: f.Enabled, Revision: f.Revision, Tokens: mapped(f.Tokens, Token.Entry)}
	a.NeverRevoked = f.NeverRevoked
	for _, form := range f.Policies {
		p, err := form.Policy(form.Name)
		if err != nil {
			return a, err
		}
		a.Policies = append(a.Policies, p)
	}
	return a, nil
}

// EnableAccess requests that all requests need a token. SHA256 is that of the first administrator's.
type EnableAccess struct {
	SHA256 string `json:"sha256,omitzero"`
	// Existing, instead of SHA256, creates no token. The cluster must have an administrator.
	Existing bool `json:"existing,omitzero"`
}

// NewToken returns the JSON form of t, without the hashes of the token and the password.
func NewToken(t kv.Token) Token {
	f := Token{Name: t.Name, Policy: t.Policy, ExpiresAt: t.ExpiresAt, User: t.User}
	if t.MorePolicies != "" {
		f.Policies = new(t.Policies())
	}
	return f
}

// Entry returns the token that f describes, without its hash.
func (f Token) Entry() kv.Token {
	t := kv.Token{Name: f.Name, Policy: f.Policy, ExpiresAt: f.ExpiresAt, User: f.User, Password: f.PasswordHash}
	if f.Policies != nil {
		t = t.WithPolicies(append(t.Policies(), *f.Policies...)...)
	}
	return t
}

// Token returns the token with a name that f describes.
func (f *Token) Token(name string) (t kv.Token, err error) {
	t = f.Entry()
	t.Name = name
	t.Since = f.LoginsSince
	t.Hash, err = ParseSHA256(f.SHA256)
	return t, err
}

// Change returns the change that f requests for the token with a name. A user needs no SHA256.
func (f *Token) Change(name string) (kv.AccessChange, error) {
	t, err := f.Token(name)
	switch {
	case f.Policies != nil && slices.ContainsFunc(*f.Policies, func(p string) bool { return p == "" || strings.Contains(p, "\n") }):
		return kv.AccessChange{}, badBody("has a policy whose name is empty or has several lines")
	case f.Rotate && *f != (Token{Name: f.Name, SHA256: f.SHA256, Rotate: true}):
		return kv.AccessChange{}, badBody("has rotate, which goes only with sha256")
	case f.Rotate:
		return kv.AccessChange{Edit: &kv.AccessEdit{Kind: kv.EditRotate, Token: name, Hash: t.Hash}}, err
	case f.User && f.SHA256 == "":
		t.Hash = kv.RandomHash()
		return kv.AccessChange{SetToken: &t, KeepSecret: true}, nil
	}
	return kv.AccessChange{SetToken: &t}, err
}

// ParseSHA256 parses the hash of a token.
func ParseSHA256(s string) (sum [sha256.Size]byte, err error) {
	b, err := hex.DecodeString(s)
	if err != nil || len(b) != len(sum) {
		return sum, badBody("needs the token's SHA-256 in hex as sha256; never send the token itself")
	}
	return [sha256.Size]byte(b), nil
}

// Identity is the JSON form of a kv.Identity. While requests need no token, it has only AuthEnabled.
type Identity struct {
	AuthEnabled bool      `json:"auth_enabled"`
	Name        string    `json:"name,omitzero"`
	Policy      *Policy   `json:"policy,omitzero"`
	ExpiresAt   time.Time `json:"expires_at,omitzero"`
}

// NewIdentity returns the JSON form of id.
func NewIdentity(id kv.Identity) Identity {
	if id.Name == "" {
		return Identity{}
	}
	return Identity{AuthEnabled: true, Name: id.Name, Policy: new(NewPolicy(id.Policy)), ExpiresAt: id.ExpiresAt}
}

// Identity returns the identity that f describes.
func (f *Identity) Identity() (id kv.Identity, err error) {
	id = kv.Identity{Name: f.Name, ExpiresAt: f.ExpiresAt}
	if f.Policy != nil {
		id.Policy, err = f.Policy.unchecked(f.Policy.Name) // a union may exceed the limits of one policy
	}
	return id, err
}
