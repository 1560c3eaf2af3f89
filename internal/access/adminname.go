package access

import (
	"fmt"
	"slices"

	"github.com/settkv/sett/kv"
)

// UsualAdminName is the name of the token and of its policy, unless it is taken.
const UsualAdminName = "admin"

// ChooseAdminName returns want, or else want with the first number from 2 on that is not taken. A name is taken by a user, and
// by a policy or a token without the permission auth. To replace the policy would give its holders all rights, and to
// replace the others would lock their clients out.
func ChooseAdminName(want string, policies []kv.Policy, tokens []kv.Token) string {
	taken, mayAll := map[string]bool{}, map[string]bool{}
	for _, p := range policies {
		mayAll[p.Name] = p.Has(kv.PermissionAuth)
		taken[p.Name] = !mayAll[p.Name]
	}
	for _, t := range tokens {
		if t.User || !slices.ContainsFunc(t.Policies(), func(policy string) bool { return mayAll[policy] }) {
			taken[t.Name] = true
		}
	}
	name := want
	for n := 2; taken[name]; n++ {
		name = fmt.Sprint(want, n)
	}
	return name
}
