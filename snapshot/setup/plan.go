package setup

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/settkv/sett/internal/access"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

// Plan has the changes of a cluster's tokens and policies, and names their effects.
type Plan struct {
	// Changes end with the one that closes the cluster, if the source was closed.
	Changes []kv.AccessChange
	// Replaced names the cluster's tokens and policies that get another content.
	Replaced []string
	// Skipped names the source's tokens that are left out, because the cluster keeps a token of that name, or another
	// policy under the name of theirs.
	Skipped []string
	// Others names the cluster's tokens that the source lacks. They stay.
	Others []string
	// LocksOut names the first token or policy that would replace the last administrator. The cluster rejects it.
	LocksOut string
}

// NewPlan rehearses the changes that describe a source on a copy of the destination's tokens and policies. A policy
// must precede its tokens. With keep, the destination's stay. Otherwise the source's replace those of the same names.
func NewPlan(to kv.AccessState, keep bool, source []kv.AccessChange) *Plan {
	s := access.State{Policies: map[string]kv.Policy{}, Tokens: map[string]kv.Token{}}
	for _, p := range to.Policies {
		s.Policies[p.Name] = p
	}
	for _, t := range to.Tokens {
		s.Tokens[t.Name] = t
	}
	plan := &Plan{}
	others := maps.Clone(s.Tokens)
	clashes := map[string]bool{}
	for _, c := range source {
		replaces := false
		if p := c.SetPolicy; p != nil {
			was, exists := s.Policies[p.Name]
			replaces = exists && !bytes.Equal(canonical(was), canonical(*p))
			if exists && keep {
				bothMayAll := was.Has(kv.PermissionAuth) && p.Has(kv.PermissionAuth)
				clashes[p.Name] = replaces && !bothMayAll
				continue
			}
			s.Policies[p.Name] = *p
		} else if c.SetToken != nil {
			t := *c.SetToken
			was, exists := s.Tokens[t.Name]
			delete(others, t.Name)
			if exists && keep || slices.ContainsFunc(t.Policies(), func(name string) bool { return clashes[name] }) {
				plan.Skipped = append(plan.Skipped, t.Name)
				continue
			}
			t.Since = since(t, to.Revision)
			was.Hash, was.Since = t.Hash, t.Since // the cluster shows neither
			replaces = exists && was != t
			s.Tokens[t.Name], c.SetToken = t, &t
		}
		if replaces {
			plan.Replaced = append(plan.Replaced, c.Subject())
			if plan.LocksOut == "" && to.Enabled && s.Administrator() == "" {
				plan.LocksOut = c.Subject()
			}
		}
		plan.Changes = append(plan.Changes, c)
	}
	plan.Others = slices.Sorted(maps.Keys(others))
	return plan
}

// since returns the oldest access revision of a valid login of t. The destination, which is at revision, may have had
// a user of that name too.
func since(t kv.Token, revision uint64) uint64 {
	if !t.User {
		return 0
	}
	return max(t.Since, revision+1)
}

// canonical encodes a policy so that an empty list equals a missing one. Only the name can contain brackets.
func canonical(p kv.Policy) []byte {
	return bytes.ReplaceAll(codec.EncodeJSON(p), []byte("[]"), []byte("null"))
}

// AddAdministrator adds the user t just before the cluster is closed. It gets a policy of the source with the
// permission auth, if there is one, because the source's policy root may lack it.
func (p *Plan) AddAdministrator(t kv.Token) {
	end := 0
	for ; end < len(p.Changes) && p.Changes[end].Edit == nil; end++ {
		if policy := p.Changes[end].SetPolicy; policy != nil && policy.Has(kv.PermissionAuth) {
			t = t.WithPolicies(policy.Name)
		}
	}
	p.Changes = slices.Insert(p.Changes, end, kv.AccessChange{SetToken: &t})
}

// Cluster receives tokens and policies. The Go client is one.
type Cluster interface {
	ChangeAccess(context.Context, kv.AccessChange) error
}

// withScope marks the empty prefixes and bounds of a stored policy as intended, so that it passes kv.Policy.CheckScope.
func withScope(c kv.AccessChange) kv.AccessChange {
	if c.SetPolicy == nil {
		return c
	}
	p := *c.SetPolicy
	p.Rules, p.Ranges = slices.Clone(p.Rules), slices.Clone(p.Ranges)
	for i, r := range p.Rules {
		p.Rules[i].All = r.Prefix == ""
	}
	for i, r := range p.Ranges {
		p.Ranges[i].Unbounded = r.Range.HasEmptyBound()
	}
	c.SetPolicy = &p
	return c
}

// Apply makes the remaining changes in their order, and removes them from the plan.
func (p *Plan) Apply(ctx context.Context, c Cluster) error {
	for ; len(p.Changes) > 0; p.Changes = p.Changes[1:] {
		if err := c.ChangeAccess(ctx, withScope(p.Changes[0])); err != nil {
			return fmt.Errorf("set the tokens and policies: %w", err)
		}
	}
	return nil
}
