package kv

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	// Root is the name of etcd's administrator, and of its role. A User may have the policy Root although none is stored.
	// RootPolicy then stands for it.
	Root = "root"
	// RecoveryName is the name under which the recovery token appears. No other token can have it.
	RecoveryName = "(recovery)"
	// maxPolicyNameBytes bounds the names of the policies of one token together.
	maxPolicyNameBytes = 64 << 10
)

// RootPolicy returns the policy that is etcd's role root.
func RootPolicy() Policy { return Policy{Name: Root, Cluster: []Permission{PermissionAuth}} }

// NewUser returns a user without policies. password is a bcrypt hash, or "" for a user who has only a certificate.
func NewUser(name, password string) Token {
	return Token{Name: name, User: true, Password: password, Hash: RandomHash()}
}

// RandomHash returns a Token.Hash to which nobody has the token.
func RandomHash() (hash [sha256.Size]byte) {
	_, _ = rand.Read(hash[:]) // never fails
	return hash
}

// Policies returns the names of the token's policies. The token may do what any of them allows.
func (t Token) Policies() []string {
	switch {
	case t.MorePolicies != "":
		return strings.Split(t.Policy+"\n"+t.MorePolicies, "\n")
	case t.Policy != "":
		return []string{t.Policy}
	}
	return nil
}

// WithPolicies returns t with these policies instead of its own, sorted and each once.
func (t Token) WithPolicies(names ...string) Token {
	t.Policy, t.MorePolicies, _ = strings.Cut(strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), "\n"), "\n")
	return t
}

// checkName accepts any text, for the names that etcd's users bring, such as the common names of certificates.
func checkName(of, name string) error {
	if name == "" || len(name) > maxFreeNameBytes || name == RecoveryName || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return NotApplied(CodeInvalidArgument, "invalid %s name %.200q; use 1 to %d bytes of text without control characters", of, name, maxFreeNameBytes)
	}
	return nil
}

var bcryptHash = regexp.MustCompile(`^\$2[a-z]?\$\d\d\$[./A-Za-z0-9]{53}$`)

func checkPassword(hash string) error {
	if hash != "" && !bcryptHash.MatchString(hash) {
		return NotApplied(CodeInvalidArgument, "the hash of the password is not one of bcrypt; never send the password in its place")
	}
	return nil
}

// checkUser checks the policies and the password.
func (t *Token) checkUser() error {
	switch {
	case t.Policy == "" && !t.User || strings.Contains(t.Policy, "\n"):
		return checkName("policy", t.Policy)
	case t.Password != "" && !t.User:
		return NotApplied(CodeInvalidArgument, "only a user has a password; make the token a user")
	case len(t.MorePolicies) > maxPolicyNameBytes:
		return NotApplied(CodeInvalidArgument, "the names of the token's policies have more than %d bytes; give it fewer", maxPolicyNameBytes)
	}
	for _, name := range t.Policies() {
		if err := checkName("policy", name); err != nil {
			return err
		}
	}
	return checkPassword(t.Password)
}

// AccessState is who may do what. Policies and Tokens are sorted by name. The tokens have their Password, but no Hash.
type AccessState struct {
	Enabled bool
	// Revision rises with each change, from the third feature level on.
	Revision uint64
	Policies []Policy
	Tokens   []Token
	// NeverRevoked is set if no token was revoked or got another secret since the first one was created. It is false
	// if that one was created below the fourth feature level.
	NeverRevoked bool
}

// EditKind says what an AccessEdit does. The texts are part of the log.
type EditKind string

// The kinds of AccessEdit, with the fields that each reads. They follow the rules of etcd's calls.
const (
	EditAddUser      EditKind = "add-user"      // Token, Password, Hash
	EditDeleteUser   EditKind = "delete-user"   // Token
	EditPassword     EditKind = "password"      // Token, Password, Hash; it ends the token's secret and its logins
	EditRotate       EditKind = "rotate"        // Token, Hash
	EditGrantPolicy  EditKind = "grant-policy"  // Token, Policy
	EditRevokePolicy EditKind = "revoke-policy" // Token, Policy
	EditAddPolicy    EditKind = "add-policy"    // Policy
	EditDeletePolicy EditKind = "delete-policy" // Policy; its tokens lose it
	EditGrantRange   EditKind = "grant-range"   // Policy, Rule
	EditRevokeRange  EditKind = "revoke-range"  // Policy, the range of Rule
	EditEnable       EditKind = "enable"        // Token, if not empty, must be an administrator; it may be repeated
	EditDisable      EditKind = "disable"
)

// AccessEdit changes a part of a token or a policy. The state machine applies it to what it finds, so concurrent edits don't
// undo each other.
type AccessEdit struct {
	Kind     EditKind          `json:"kind"`
	Token    string            `json:"token,omitempty"`
	Policy   string            `json:"policy,omitempty"`
	Rule     RangeRule         `json:"rule,omitzero"`
	Password string            `json:"password,omitempty"`
	Hash     [sha256.Size]byte `json:"hash,omitzero"`
}

func (e *AccessEdit) check() error {
	switch e.Kind {
	case EditAddUser, EditPassword, EditRotate:
		if e.Hash == [sha256.Size]byte{} {
			return NotApplied(CodeInvalidArgument, "the token %.200q needs a hash", e.Token)
		}
		return (&Token{Name: e.Token, User: true, Password: e.Password, Hash: e.Hash}).check()
	case EditAddPolicy:
		return checkName("policy", e.Policy)
	case EditGrantRange:
		return checkRanges([]RangeRule{e.Rule})
	case EditDeleteUser, EditGrantPolicy, EditRevokePolicy, EditDeletePolicy, EditRevokeRange, EditEnable, EditDisable:
		if len(e.Token)+len(e.Policy)+len(e.Rule.Range.Start)+len(e.Rule.Range.End) > maxRangeBytes+2*maxFreeNameBytes {
			return NotApplied(CodeInvalidArgument, "no token, policy or range is as long as this one")
		}
		return nil
	}
	return NotApplied(CodeInvalidArgument, "there is no edit %.200q of tokens and policies", e.Kind)
}

// Subject returns the name of the token that c changes, or else that of the policy.
func (c *AccessChange) Subject() string {
	e := cmp.Or(c.Edit, &AccessEdit{})
	return cmp.Or(cmp.Or(c.SetToken, &Token{}).Name, c.DropToken, e.Token, cmp.Or(c.SetPolicy, &Policy{}).Name, c.DropPolicy, e.Policy)
}

// The reasons for which an AccessEdit or a login fails.
const (
	ReasonNoToken          Reason = "no-token"           // not-found
	ReasonNoPolicy         Reason = "no-policy"          // not-found
	ReasonTokenExists      Reason = "token-exists"       // conflict
	ReasonPolicyExists     Reason = "policy-exists"      // conflict
	ReasonPolicyNotGranted Reason = "policy-not-granted" // conflict
	ReasonRangeNotGranted  Reason = "range-not-granted"  // conflict
	ReasonRootNeeded       Reason = "root-needed"        // conflict: root keeps its role while requests need a token
	ReasonNoRoot           Reason = "no-root"            // conflict
	ReasonRootLacksRole    Reason = "root-lacks-role"    // conflict
	ReasonAuthOff          Reason = "auth-off"           // conflict: a login while requests need no token
	ReasonBadLogin         Reason = "bad-login"          // unauthenticated: the name or the password is wrong
)
