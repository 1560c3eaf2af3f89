package kv

import (
	"slices"
	"testing"
)

func TestUnionCoversARangeInPieces(t *testing.T) {
	read := []Permission{PermissionRead}
	on := func(start, end string) RangeRule { return RangeRule{Range: Range{start, end}, Rights: read} }
	rules := []Rule{{Prefix: "a", Rights: read}, {Prefix: "a/secret"}}
	u := Union([]Policy{
		{Name: "p", Rules: rules, Ranges: []RangeRule{on("c", "e"), on("d", "d1")}},
		{Name: "q", Ranges: []RangeRule{on("b", "c"), on("x", "")}, Cluster: []Permission{PermissionDebug}},
	})
	for _, p := range []Policy{u, u.Flat()} {
		for r, want := range map[Range]bool{
			{"a0", "e"}: true, {"x", ""}: true, {"d2", "e"}: true, {"a", "b"}: false, {"b", "e\x00"}: false, {"b", ""}: false, {"", "a0"}: false,
		} {
			if p.AllowsRange(r, PermissionRead) != want || p.AllowsRange(r, PermissionWrite) {
				t.Errorf("%q: want %v", r, want)
			}
		}
		if p.Name != "p,q" || !p.Has(PermissionDebug) || !p.AllowsSome(PermissionRead) || p.AllowsSome(PermissionWrite) {
			t.Errorf("%+v", p)
		}
	}
	if none := Union(nil); none.Allows("a", PermissionRead) || none.Has(PermissionDebug) {
		t.Error("no policy allows something")
	}
}

func TestPoliciesOfAToken(t *testing.T) {
	if got := (Token{}).WithPolicies("c", "a", "b", "a").Policies(); !slices.Equal(got, []string{"a", "b", "c"}) {
		t.Error(got)
	}
	for _, bad := range []Token{NewUser(RecoveryName, ""), NewUser("a\nb", ""), NewUser("a", "plain"), {Name: "a"}, {Name: "a", Policy: "p\nq"}} {
		if (&AccessChange{SetToken: &bad}).Check() == nil {
			t.Errorf("%+v is accepted", bad)
		}
	}
}
