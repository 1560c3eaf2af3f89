package fsm

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/access"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

// metaOwn precedes the metadata's name of each token and policy that a standby has not copied from its source. Before
// metaAccess, it says that the standby has closed itself. It needs the fourth feature level.
const metaOwn = "own/"

// setOwn replaces the set of the standby's own entries, which has the names whose value is true.
func (b *batch) setOwn(own map[string]bool) {
	m := b.f.metadata
	maps.DeleteFunc(own, func(_ string, is bool) bool { return !is })
	for name := range m.own {
		if !own[name] {
			b.set(metaOwn+name, nil)
		}
	}
	for name := range own {
		if !m.own[name] {
			b.set(metaOwn+name, codec.EncodeJSON(true))
		}
	}
	m.own = map[string]bool{}
	maps.Copy(m.own, own)
}

// entries returns the metadata's names of all tokens and policies, and metaAccess if the cluster is closed.
func (a *accessTable) entries() map[string]bool {
	names := map[string]bool{metaAccess: a.Enabled}
	for name := range a.tokens {
		names[metaTokens+name] = true
	}
	for name := range a.policies {
		names[metaPolicies+name] = true
	}
	return names
}

func (b *batch) ownAllAccess() { b.setOwn(b.f.metadata.access.entries()) }

// claimAccess makes the entries that a client changes on a standby or a fenced source its own. It rejects a change of
// an entry that both sites have.
//
// Invariant (as closed as the source): no client opens a standby.
func (b *batch) claimAccess(d draft) *kv.Error {
	m := b.f.metadata
	exists, own := m.access.entries(), maps.Clone(m.own)
	if m.access.Enabled && !d.Enabled {
		return m.role.rejection()
	}
	for name, v := range d.writes {
		switch {
		case !exists[name] || own[name]:
			own[name] = v != nil
		case m.role.IsStandby():
			return m.role.rejection()
		default: // a client would retry that rejection until the fence ends
			return kv.NotApplied(kv.CodeConflict, "this cluster is fenced, and takes only tokens and policies with new names")
		}
	}
	own[metaAccess] = own[metaAccess] || d.Enabled && !m.access.Enabled
	b.setOwn(own)
	return nil
}

// mirrorAccess applies command.StandbyAccess.
func (b *batch) mirrorAccess(c access.Mirror) Result {
	m := b.f.metadata
	if c.Revision != (Access{m.access}).Revision() {
		return rejected(kv.CodePreconditionFailed, "the standby's tokens have changed meanwhile; try again")
	}
	d, own := b.beginAccess(), maps.Clone(m.own)
	d.Enabled, d.NeverRevoked = c.Closed, false // the source may have revoked tokens
	for _, name := range c.DropTokens {
		d.dropToken(name)
		delete(own, metaTokens+name)
	}
	for _, name := range c.DropPolicies {
		d.dropPolicy(name)
		delete(own, metaPolicies+name)
	}
	for _, p := range c.Policies {
		d.setPolicy(&p.Entry)
		own[metaPolicies+p.Entry.Name] = p.Own
	}
	for _, t := range c.Tokens {
		d.since = d.bringSince(kv.AccessChange{SetToken: &t.Entry})
		if r := d.setToken(t.Entry, false); r.Err != nil {
			return r
		}
		own[metaTokens+t.Entry.Name] = t.Own
	}
	if len(d.policies) > kv.MaxAccessEntries || d.memory() > maxRuleBytes {
		return rejected(kv.CodeTooLarge, "the source and the standby have too many policies or prefixes; delete some")
	}
	if err := b.checkSizes(d); err != nil {
		return Result{Err: err}
	}
	if d.locksOut() {
		return rejected(kv.CodeConflict, command.MsgLastAdministrator)
	}
	b.setOwn(own)
	b.storeAccess(d)
	return Result{}
}

// StandbyAccess returns all tokens and policies with their secrets, as the change that would make them from nothing.
// ownClosed reports whether the cluster has closed itself. It is for this module.
func (rd *Reader) StandbyAccess() (all access.Mirror, ownClosed bool) {
	p := rd.pub.Load()
	a := Access{p.access}
	all.Revision, all.Closed = a.Revision(), a.Enabled()
	for _, e := range a.Policies() {
		all.Policies = append(all.Policies, access.Mirrored[kv.Policy]{Entry: e, Own: p.own[metaPolicies+e.Name]})
	}
	for _, e := range a.Tokens() {
		all.Tokens = append(all.Tokens, access.Mirrored[kv.Token]{Entry: e, Own: p.own[metaTokens+e.Name]})
	}
	return all, p.own[metaAccess]
}

// maxRevoked bounds roleState.Revoked.
const maxRevoked = 1000

func shortHash(hash [sha256.Size]byte) uint64 { return binary.BigEndian.Uint64(hash[:]) }

// noteRevoked remembers the secrets that d ends at a cluster that has standbys. One of those may be cut off and forced,
// and would bring the secrets back when this cluster follows it. No cluster has Standbys below feature.Watches.
func (b *batch) noteRevoked(d draft) {
	m := b.f.metadata
	if !m.role.takesWrites() || len(m.role.Standbys) == 0 {
		return
	}
	var ended []uint64
	for entry := range d.writes {
		name, isToken := strings.CutPrefix(entry, metaTokens)
		if old, had := m.access.tokens[name]; isToken && had && d.names[old.Hash] == "" {
			ended = append(ended, shortHash(old.Hash))
		}
	}
	if len(ended) == 0 {
		return
	}
	slices.Sort(ended)
	next, all := *m.role, slices.Concat(m.role.Revoked, ended)
	next.Revoked = all[max(0, len(all)-maxRevoked):]
	b.setRole(next)
}

// HasRevoked reports whether the token with the hash has ended here while the cluster had a standby. It is for this
// module.
func (rd *Reader) HasRevoked(hash [sha256.Size]byte) bool {
	p := rd.pub.Load()
	return p.access.names[hash] == "" && slices.Contains(p.role.Revoked, shortHash(hash))
}
