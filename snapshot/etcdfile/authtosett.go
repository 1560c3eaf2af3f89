package etcdfile

import (
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"

	"github.com/settkv/sett/kv"
)

// Auth is what etcd stores about access.
type Auth struct {
	Enabled bool
	// Revision is etcd's revision of this state. AuthFromSett makes it at least 1.
	Revision uint64
	Users    []*authpb.User
	Roles    []*authpb.Role
}

// AuthToSett returns the changes that give a cluster the roles and users of s, to be applied in order. The last one enables
// authentication if s has it. They may be applied again. They replace tokens and policies of the same names, and leave the
// others. Each call draws new secrets for the logins, so all nodes must apply the result of one call.
//
// It fails if Sett can't hold a user or a role.
func AuthToSett(s Auth) (changes []kv.AccessChange, err error) {
	known := map[string]bool{kv.Root: true}
	for _, role := range s.Roles {
		known[string(role.GetName())] = true
		changes = append(changes, kv.AccessChange{SetPolicy: policyOf(role)})
	}
	for _, user := range s.Users {
		t := kv.NewUser(string(user.GetName()), string(user.GetPassword()))
		t.Since = s.Revision // etcd accepts no older login
		if user.GetOptions().GetNoPassword() {
			t.Password = ""
		}
		t = t.WithPolicies(slices.DeleteFunc(slices.Clone(user.GetRoles()), func(role string) bool { return !known[role] })...)
		changes = append(changes, kv.AccessChange{SetToken: &t, KeepSecret: true})
	}
	for _, c := range changes {
		if err := c.Check(); err != nil {
			return nil, fmt.Errorf("convert etcd's user or role %.200q: %w", c.Subject(), err)
		}
	}
	if n := max(len(s.Users), len(s.Roles)); n > kv.MaxAccessEntries {
		return nil, fmt.Errorf("etcd has %d users or roles, and Sett holds %d of each; delete some in etcd", n, kv.MaxAccessEntries)
	}
	if s.Enabled {
		changes = append(changes, kv.AccessChange{Edit: &kv.AccessEdit{Kind: kv.EditEnable}})
	}
	return changes, nil
}

func policyOf(role *authpb.Role) *kv.Policy {
	p := kv.Policy{Name: string(role.GetName())}
	if p.Name == kv.Root {
		p = kv.RootPolicy()
	}
	index := map[kv.Range]int{}
	for _, permission := range role.GetKeyPermission() {
		rule := Rule(permission)
		switch i, twice := index[rule.Range]; { // etcd can hold a range twice, and then both count
		case rule.Range.Empty() || rule.Rights == nil:
		case !twice:
			index[rule.Range], p.Ranges = len(p.Ranges), append(p.Ranges, rule)
		case !slices.Equal(p.Ranges[i].Rights, rule.Rights):
			p.Ranges[i].Rights = slices.Concat(reading, writing)
		}
	}
	return &p
}

// The permissions that etcd's READ and WRITE stand for.
var (
	reading = []kv.Permission{kv.PermissionRead, kv.PermissionWatch}
	writing = []kv.Permission{kv.PermissionWrite, kv.PermissionDelete}
)

// edge is etcd's first key, and as the end of a range it means no end.
const edge = "\x00"

// Rule converts a permission of a role. The result has no Rights if its type is unknown.
func Rule(p *authpb.Permission) kv.RangeRule {
	r := kv.RangeRule{Range: kv.Range{Start: string(p.GetKey()), End: string(p.GetRangeEnd())}}
	switch r.Range.End {
	case "":
		r.Range.End = r.Range.Start + "\x00"
	case edge:
		r.Range.End = ""
	}
	if r.Range.Start == edge {
		r.Range.Start = ""
	}
	switch p.GetPermType() {
	case authpb.Permission_READ:
		r.Rights = slices.Clone(reading)
	case authpb.Permission_WRITE:
		r.Rights = slices.Clone(writing)
	case authpb.Permission_READWRITE:
		r.Rights = slices.Concat(reading, writing)
	}
	return r
}
