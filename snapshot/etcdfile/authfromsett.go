package etcdfile

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"

	"github.com/settkv/sett/kv"
)

// AuthFromSett converts a to etcd's users and roles. lost has a sentence for each thing that etcd can't hold. Those about the
// whole cluster come first.
func AuthFromSett(a kv.AccessState) (s Auth, lost []string) {
	s = Auth{Enabled: a.Enabled, Revision: max(a.Revision, 1)}
	report := func(format string, args ...any) { lost = append(lost, fmt.Sprintf(format, args...)) }
	roles := map[string]string{kv.Root: kv.Root} // by policy
	for _, p := range a.Policies {
		switch admin := p.Has(kv.PermissionAuth); {
		case admin && p.Name != kv.Root:
			roles[p.Name] = kv.Root
			report("the policy %s has the permission auth, so its tokens get the role root instead", p.Name)
			continue
		case !admin && p.Name == kv.Root:
			delete(roles, p.Name)
			report("the policy root is left out, because a role of that name may do everything in etcd")
			continue
		case !admin && len(p.Cluster) > 0:
			report("the role %s lacks the permissions %v on the cluster, which etcd gives only to the role root", p.Name, p.Cluster)
		}
		permissions, lacking := Permissions(p)
		if lacking != nil {
			report("the role %s lacks the permissions %v on some keys, because etcd has read only with watch, and write only with delete", p.Name, lacking)
		}
		roles[p.Name], s.Roles = p.Name, append(s.Roles, &authpb.Role{Name: []byte(p.Name), KeyPermission: permissions})
	}
	administered, rooted := false, false
	for _, t := range a.Tokens {
		if !t.ExpiresAt.IsZero() {
			report("the token %s is left out, because etcd's users don't expire", t.Name)
			continue
		}
		if !t.User {
			report("the token %s becomes a user without a password, who can log in only with a certificate", t.Name)
		}
		u := userOf(t, roles)
		admin := slices.Contains(u.Roles, kv.Root)
		s.Users, administered, rooted = append(s.Users, u), administered || admin && t.Password != "", rooted || admin && t.Name == kv.Root
	}
	const remedy = "; to change that, first run `etcdctl user add root` and `etcdctl user grant-role root root` on Sett"
	if a.Enabled && !administered {
		lost = slices.Insert(lost, 0, "no administrator has a password, so only a certificate can administer etcd"+remedy)
	}
	if a.Enabled && !rooted {
		lost = slices.Insert(lost, 0, "there is no user root with the role root, so etcd's /readyz will fail, and its leases with keys will not expire"+remedy)
	}
	return s, lost
}

func userOf(t kv.Token, roles map[string]string) *authpb.User {
	u := &authpb.User{Name: []byte(t.Name), Password: []byte(t.Password), Options: &authpb.UserAddOptions{NoPassword: t.Password == ""}}
	for _, name := range t.Policies() {
		if role, ok := roles[name]; ok {
			u.Roles = append(u.Roles, role)
		}
	}
	slices.Sort(u.Roles) // etcd searches them
	u.Roles = slices.Compact(u.Roles)
	return u
}

// Permissions returns what p allows on keys, in etcd's form and order. A prefix that forbids becomes a gap between two ranges.
// lacking has the permissions that the list gives on fewer keys than p does.
func Permissions(p kv.Policy) (list []*authpb.Permission, lacking []kv.Permission) {
	rules, prefixes := slices.Clone(p.Ranges), kv.Policy{Rules: p.Rules}
	for _, pair := range [][]kv.Permission{reading, writing} {
		for _, r := range intersect(prefixes.Granted(pair[0]), prefixes.Granted(pair[1])) {
			if i := slices.IndexFunc(rules, func(o kv.RangeRule) bool { return o.Range == r }); i >= 0 {
				rules[i].Rights = slices.Concat(rules[i].Rights, pair)
			} else {
				rules = append(rules, kv.RangeRule{Range: r, Rights: pair})
			}
		}
	}
	var kept kv.Policy
	for _, r := range rules {
		if permission := permissionOf(r); permission != nil {
			list, kept.Ranges = append(list, permission), append(kept.Ranges, Rule(permission))
		}
	}
	slices.SortStableFunc(list, func(a, b *authpb.Permission) int { return bytes.Compare(a.Key, b.Key) })
	for _, permission := range slices.Concat(reading, writing) {
		if !slices.Equal(p.Granted(permission), kept.Granted(permission)) {
			lacking = append(lacking, permission)
		}
	}
	return list, lacking
}

// permissionOf is the inverse of Rule. It returns nil if etcd has no permission that allows as little as r.
func permissionOf(r kv.RangeRule) *authpb.Permission {
	has := func(pair []kv.Permission) bool {
		return slices.Contains(r.Rights, pair[0]) && slices.Contains(r.Rights, pair[1])
	}
	p := &authpb.Permission{Key: []byte(cmp.Or(r.Range.Start, edge))}
	if r.Range.End != string(p.Key)+"\x00" {
		p.RangeEnd = []byte(cmp.Or(r.Range.End, edge))
	}
	switch reads, writes := has(reading), has(writing); {
	case r.Range.End == edge || !reads && !writes: // no key is before the edge
		return nil
	case reads && writes:
		p.PermType = authpb.Permission_READWRITE
	case writes:
		p.PermType = authpb.Permission_WRITE
	}
	return p
}

// intersect returns the ranges of the keys that are in both a and b. Each list is sorted, and its ranges don't overlap.
func intersect(a, b []kv.Range) (both []kv.Range) {
	for len(a) > 0 && len(b) > 0 {
		if a[0].End == "" || b[0].End != "" && b[0].End < a[0].End {
			a, b = b, a // a[0] ends first
		}
		if r := (kv.Range{Start: max(a[0].Start, b[0].Start), End: a[0].End}); !r.Empty() {
			both = append(both, r)
		}
		a = a[1:]
	}
	return both
}
