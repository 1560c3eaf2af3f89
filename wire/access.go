package wire

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"time"

	"github.com/settkv/sett/kv"
)

// Policy is the JSON form of a kv.Policy.
type Policy struct {
	Name     string          `json:"name,omitzero"` // in responses; a request has it in its path
	Prefixes []Rule          `json:"prefixes"`
	Cluster  []kv.Permission `json:"cluster"`
}

// Rule is the JSON form of a kv.Rule.
type Rule struct {
	Prefix       text            `json:"prefix,omitzero"`
	PrefixBase64 blob            `json:"prefix_base64,omitzero"`
	Rights       []kv.Permission `json:"rights"`
}

// NewPolicy returns the JSON form of p.
func NewPolicy(p kv.Policy) Policy {
	f := Policy{Name: p.Name, Prefixes: make([]Rule, len(p.Rules)), Cluster: append([]kv.Permission{}, p.Cluster...)}
	for i, r := range p.Rules {
		f.Prefixes[i].Prefix, f.Prefixes[i].PrefixBase64 = split(r.Prefix)
		f.Prefixes[i].Rights = append([]kv.Permission{}, r.Rights...)
	}
	return f
}

// Policy returns the policy with a name that f describes.
func (f *Policy) Policy(name string) (kv.Policy, error) {
	p := kv.Policy{Name: name, Cluster: lowered(f.Cluster)}
	for _, r := range f.Prefixes {
		prefix, err := join(r.Prefix, r.PrefixBase64)
		if err != nil {
			return p, badBody("has a bad prefix: %v", err)
		}
		if prefix == nil {
			return p, badBody(`has a rule without a prefix; "prefix":"" means all keys`)
		}
		p.Rules = append(p.Rules, kv.Rule{Prefix: string(prefix), Rights: lowered(r.Rights)})
	}
	return p, p.Check()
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
}

// EnableAccess requests that all requests need a token. SHA256 is that of the first administrator's.
type EnableAccess struct {
	SHA256 string `json:"sha256"`
}

// NewToken returns the JSON form of t, without its hash.
func NewToken(t kv.Token) Token { return Token{Name: t.Name, Policy: t.Policy, ExpiresAt: t.ExpiresAt} }

// Token returns the token with a name that f describes.
func (f *Token) Token(name string) (kv.Token, error) {
	hash, err := ParseSHA256(f.SHA256)
	return kv.Token{Name: name, Policy: f.Policy, Hash: hash, ExpiresAt: f.ExpiresAt}, err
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
		id.Policy, err = f.Policy.Policy(f.Policy.Name)
	}
	return id, err
}
