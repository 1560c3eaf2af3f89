package setup

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"github.com/settkv/sett/internal/access"
	"github.com/settkv/sett/kv"
)

type (
	mirroredPolicy = access.Mirrored[kv.Policy]
	mirroredToken  = access.Mirrored[kv.Token]
)

// Mirror is the plan that makes a standby's copied tokens and policies equal to those of its source.
//
// The standby's own entries stay. The source's clients must work after a switch, so the source decides if both use a
// name or a secret. An own entry then gets another name, or gives way to the token with its secret.
type Mirror struct {
	// Change is nil if the standby is up to date.
	Change *access.Mirror
	// Renamed describes the own entries that get another name.
	Renamed []string
	// Restricts is set if Change closes the cluster, or changes or drops one of its entries.
	Restricts bool

	// The other fields are the wanted state.
	policies map[string]mirroredPolicy
	tokens   map[string]mirroredToken
	closed   bool
}

// NewMirror plans the way from a standby's entries to the source's, which are like the input of NewPlan.
func NewMirror(have access.Mirror, source []kv.AccessChange, stayClosed bool) (*Mirror, error) {
	m := &Mirror{policies: map[string]mirroredPolicy{}, tokens: map[string]mirroredToken{}, closed: stayClosed}
	old := Mirror{policies: map[string]mirroredPolicy{}, tokens: map[string]mirroredToken{}}
	for _, p := range have.Policies {
		old.policies[p.Entry.Name] = p
	}
	for _, t := range have.Tokens {
		old.tokens[t.Entry.Name] = t
	}
	for _, c := range source {
		if err := m.addSource(c, &old); err != nil {
			return nil, fmt.Errorf("copy the source's tokens and policies: %w", err)
		}
	}
	m.addOwn(have, &old)
	c := access.Mirror{Revision: have.Revision, Closed: m.closed}
	m.diffPolicies(&c, &old)
	m.diffTokens(&c, &old)
	m.Restricts = m.Restricts || c.Closed && !have.Closed || len(c.DropPolicies)+len(c.DropTokens) > 0
	if c.Closed != have.Closed || len(c.Policies)+len(c.Tokens)+len(c.DropPolicies)+len(c.DropTokens) > 0 {
		m.Change = &c
	}
	return m, nil
}

func (m *Mirror) addSource(c kv.AccessChange, old *Mirror) error {
	if c.DropPolicy != "" || c.DropToken != "" || c.Edit != nil && c.Edit.Kind != kv.EditEnable {
		return kv.NotApplied(kv.CodeInvalidArgument, "they may only be set, but %s is edited", c.Subject())
	}
	if p := c.SetPolicy; p != nil {
		m.policies[p.Name] = mirroredPolicy{Entry: *p}
	}
	if c.SetToken != nil {
		t := *c.SetToken
		if was, ok := old.tokens[t.Name]; ok && !was.Own && c.KeepSecret && was.Entry.Password == t.Password {
			t.Hash = was.Entry.Hash
		}
		m.tokens[t.Name] = mirroredToken{Entry: t}
	}
	m.closed = m.closed || c.Enable || c.Edit != nil
	return nil
}

func (m *Mirror) addOwn(have access.Mirror, old *Mirror) {
	secrets, usesRoot := map[[sha256.Size]byte]bool{}, false
	for _, t := range m.tokens {
		secrets[t.Entry.Hash] = true
		usesRoot = usesRoot || slices.Contains(t.Entry.Policies(), kv.Root) // a user needs no policy of that name
	}
	renamed := map[string]string{}
	for _, p := range have.Policies {
		name := p.Entry.Name
		if !p.Own {
			continue
		}
		if _, taken := m.policies[name]; taken || name == kv.Root && usesRoot {
			p.Entry.Name = freeName(name, m.policies, old.policies)
			renamed[name] = p.Entry.Name
			m.Renamed = append(m.Renamed, fmt.Sprintf("policy %q to %q", name, p.Entry.Name))
		}
		m.policies[p.Entry.Name] = p
	}
	for _, t := range have.Tokens {
		name := t.Entry.Name
		if !t.Own || secrets[t.Entry.Hash] {
			continue
		}
		if _, taken := m.tokens[name]; taken {
			t.Entry.Name = freeName(name, m.tokens, old.tokens)
			m.Renamed = append(m.Renamed, fmt.Sprintf("token %q to %q", name, t.Entry.Name))
		}
		t.Entry = m.withPolicies(t.Entry, renamed)
		m.tokens[t.Entry.Name] = t
	}
}

// withPolicies returns t with the new names of its policies, and without those that the source has deleted.
func (m *Mirror) withPolicies(t kv.Token, renamed map[string]string) kv.Token {
	var names []string
	for _, name := range t.Policies() {
		name = cmp.Or(renamed[name], name)
		if _, exists := m.policies[name]; exists || name == kv.Root && t.User {
			names = append(names, name)
		}
	}
	return t.WithPolicies(names...)
}

// freeName returns a name like the given one that neither map has.
func freeName[V mirroredPolicy | mirroredToken](name string, wanted, old map[string]V) string {
	stem := fmt.Sprintf("%.100s-standby", name)
	name = stem
	for n := 2; ; n++ {
		_, isWanted := wanted[name]
		if _, exists := old[name]; !exists && !isWanted {
			return name
		}
		name = fmt.Sprint(stem, n)
	}
}

func (m *Mirror) diffPolicies(c *access.Mirror, old *Mirror) {
	for _, name := range slices.Sorted(maps.Keys(old.policies)) {
		if _, stays := m.policies[name]; !stays {
			c.DropPolicies = append(c.DropPolicies, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(m.policies)) {
		p, was := m.policies[name], old.policies[name]
		if p.Own != was.Own || !bytes.Equal(canonical(p.Entry), canonical(was.Entry)) {
			c.Policies, m.Restricts = append(c.Policies, p), m.Restricts || was.Entry.Name != ""
		}
	}
}

func (m *Mirror) diffTokens(c *access.Mirror, old *Mirror) {
	for _, name := range slices.Sorted(maps.Keys(old.tokens)) {
		// Another token may get the old secret.
		if t, stays := m.tokens[name]; !stays || t.Entry.Hash != old.tokens[name].Entry.Hash {
			c.DropTokens = append(c.DropTokens, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(m.tokens)) {
		t, was := m.tokens[name], old.tokens[name]
		t.Entry.Since = since(t.Entry, c.Revision)
		was.Entry.Since = t.Entry.Since
		was.Entry.ExpiresAt, t.Entry.ExpiresAt = was.Entry.ExpiresAt.UTC(), t.Entry.ExpiresAt.UTC()
		if t != was {
			c.Tokens, m.Restricts = append(c.Tokens, t), m.Restricts || was.Entry.Name != ""
		}
	}
}

// QuotaChanges returns the changes that turn one list of quotas into another, the removals first.
func QuotaChanges(have, want []kv.DirectoryQuota) (changes []kv.DirectoryQuota) {
	missing := map[string]kv.Quota{}
	for _, q := range want {
		missing[q.Directory] = q.Quota
	}
	for _, q := range have {
		if wanted, stays := missing[q.Directory]; !stays {
			changes = append(changes, kv.DirectoryQuota{Directory: q.Directory})
		} else if wanted == q.Quota {
			delete(missing, q.Directory)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		changes = append(changes, kv.DirectoryQuota{Directory: name, Quota: missing[name]})
	}
	return changes
}
