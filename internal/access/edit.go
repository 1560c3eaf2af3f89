package access

import (
	"maps"
	"slices"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

// State has the tokens and policies by their names.
type State struct {
	Enabled  bool
	Policies map[string]kv.Policy
	Tokens   map[string]kv.Token
}

// PoliciesOf returns the policies of one of the tokens.
func (s State) PoliciesOf(t kv.Token) (policies []kv.Policy) {
	for _, name := range t.Policies() {
		if p, ok := s.Policies[name]; ok {
			policies = append(policies, p)
		} else if name == kv.Root {
			policies = append(policies, kv.RootPolicy())
		}
	}
	return policies
}

// Administers reports whether the token of that name has no expiry, and can change tokens.
func (s State) Administers(name string) bool {
	t, exists := s.Tokens[name]
	changesTokens := func(p kv.Policy) bool { return p.Has(kv.PermissionAuth) }
	return exists && t.ExpiresAt.IsZero() && slices.ContainsFunc(s.PoliciesOf(t), changesTokens)
}

// Administrator returns the name of any token that administers, or "" if there is none.
func (s State) Administrator() string {
	for name := range s.Tokens {
		if s.Administers(name) {
			return name
		}
	}
	return ""
}

// Plan returns the changes that carry out e, in their order. It only checks an edit that enables or disables authentication.
func (s State) Plan(e *kv.AccessEdit) ([]kv.AccessChange, *kv.Error) {
	switch e.Kind {
	case kv.EditDisable:
		return nil, nil
	case kv.EditEnable:
		return nil, s.checkEnable(e.Token)
	case kv.EditAddUser:
		if _, exists := s.Tokens[e.Token]; exists {
			return nil, conflict(kv.ReasonTokenExists, "the token %.200q exists already", e.Token)
		}
		return setToken(kv.Token{Name: e.Token, User: true, Password: e.Password, Hash: e.Hash})
	case kv.EditAddPolicy:
		if _, exists := s.Policies[e.Policy]; exists {
			return nil, conflict(kv.ReasonPolicyExists, "the policy %.200q exists already", e.Policy)
		}
		if e.Policy == kv.Root {
			return setPolicy(kv.RootPolicy())
		}
		return setPolicy(kv.Policy{Name: e.Policy})
	case kv.EditDeletePolicy:
		return s.deletePolicy(e.Policy)
	case kv.EditGrantRange, kv.EditRevokeRange:
		return s.editRanges(e)
	}
	return s.editToken(e)
}

func (s State) checkEnable(administrator string) *kv.Error {
	t, exists := s.Tokens[administrator]
	switch policy := kv.Union(s.PoliciesOf(t)); {
	case s.Enabled || administrator == "":
	case !exists:
		return conflict(kv.ReasonNoRoot, "there is no user %.200q; add it first", administrator)
	case !policy.Has(kv.PermissionAuth):
		return conflict(kv.ReasonRootLacksRole, "the user %.200q is no administrator; grant it the role root first", administrator)
	}
	return nil
}

func (s State) editToken(e *kv.AccessEdit) ([]kv.AccessChange, *kv.Error) {
	t, exists := s.Tokens[e.Token]
	switch {
	case !exists:
		return nil, missing(kv.ReasonNoToken, "token", e.Token)
	case s.Enabled && t.Name == kv.Root && (e.Kind == kv.EditDeleteUser || e.Kind == kv.EditRevokePolicy && e.Policy == kv.Root):
		return nil, errRootNeeded()
	}
	switch e.Kind {
	case kv.EditDeleteUser:
		return []kv.AccessChange{{DropToken: t.Name}}, nil
	case kv.EditPassword:
		t.User, t.Password, t.Hash = true, e.Password, e.Hash
	case kv.EditRotate:
		t.Hash = e.Hash
	case kv.EditGrantPolicy:
		if _, exists := s.Policies[e.Policy]; !exists && (e.Policy != kv.Root || !t.User) {
			return nil, missing(kv.ReasonNoPolicy, "policy", e.Policy)
		}
		t = t.WithPolicies(append(t.Policies(), e.Policy)...)
	case kv.EditRevokePolicy:
		if !slices.Contains(t.Policies(), e.Policy) {
			return nil, conflict(kv.ReasonPolicyNotGranted, "the token %.200q does not have the policy %.200q", t.Name, e.Policy)
		}
		t = without(t, e.Policy)
	}
	return setToken(t)
}

func without(t kv.Token, policy string) kv.Token {
	return t.WithPolicies(slices.DeleteFunc(t.Policies(), func(name string) bool { return name == policy })...)
}

func (s State) deletePolicy(name string) (changes []kv.AccessChange, err *kv.Error) {
	if s.Enabled && name == kv.Root {
		return nil, errRootNeeded()
	}
	if _, exists := s.Policies[name]; !exists {
		return nil, missing(kv.ReasonNoPolicy, "policy", name)
	}
	for _, holder := range slices.Sorted(maps.Keys(s.Tokens)) {
		if t := s.Tokens[holder]; slices.Contains(t.Policies(), name) {
			changes = append(changes, kv.AccessChange{SetToken: new(without(t, name))})
		}
	}
	return append(changes, kv.AccessChange{DropPolicy: name}), nil
}

func (s State) editRanges(e *kv.AccessEdit) ([]kv.AccessChange, *kv.Error) {
	p, exists := s.Policies[e.Policy]
	if !exists {
		return nil, missing(kv.ReasonNoPolicy, "policy", e.Policy)
	}
	others := slices.DeleteFunc(slices.Clone(p.Ranges), func(r kv.RangeRule) bool { return r.Range == e.Rule.Range })
	if e.Kind == kv.EditGrantRange {
		others = append(others, e.Rule)
	} else if len(others) == len(p.Ranges) {
		return nil, conflict(kv.ReasonRangeNotGranted, "the policy %.200q does not have this range", p.Name)
	}
	p.Ranges = others
	return setPolicy(p)
}

func setToken(t kv.Token) ([]kv.AccessChange, *kv.Error) {
	probe := t
	probe.User = true // any token may lose its last policy
	if err := (&kv.AccessChange{SetToken: &probe}).Check(); err != nil {
		return nil, kv.AsError(err)
	}
	return []kv.AccessChange{{SetToken: &t}}, nil
}

// setPolicy passes p through its stored form, whose decoder indexes the rules.
func setPolicy(p kv.Policy) ([]kv.AccessChange, *kv.Error) {
	if err := p.Check(); err != nil {
		return nil, kv.AsError(err)
	}
	return []kv.AccessChange{{SetPolicy: new(codec.FromJSON[kv.Policy](&codec.Decoder{Buf: codec.EncodeJSON(p)}))}}, nil
}

func errRootNeeded() *kv.Error {
	return conflict(kv.ReasonRootNeeded, "the user root and its role must stay while authentication is enabled")
}

func conflict(reason kv.Reason, format string, args ...any) *kv.Error {
	return kv.NotApplied(kv.CodeConflict, format, args...).Because(reason)
}

func missing(reason kv.Reason, what, name string) *kv.Error {
	return kv.NotApplied(kv.CodeNotFound, "there is no %s %.200q", what, name).Because(reason)
}
