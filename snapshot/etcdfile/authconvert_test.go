package etcdfile

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	"pgregory.net/rapid"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/property"
)

const hash = "$2a$04$abcdefghijklmnopqrstuuabcdefghijklmnopqrstuvwxyz01234"

func TestUsersAndRolesComeBack(t *testing.T) {
	in := Auth{Enabled: true, Revision: 1, Roles: []*authpb.Role{{Name: []byte("system:app"), KeyPermission: []*authpb.Permission{
		{Key: []byte{0}, RangeEnd: []byte{0}},
		{Key: []byte("a"), PermType: authpb.Permission_WRITE},
		{Key: []byte("b/"), RangeEnd: []byte("b0"), PermType: authpb.Permission_READWRITE},
	}}}, Users: []*authpb.User{
		{Name: []byte("a@b"), Roles: []string{"system:app"}, Options: &authpb.UserAddOptions{NoPassword: true}},
		{Name: []byte("root"), Password: []byte(hash), Roles: []string{"root", "system:app"}, Options: &authpb.UserAddOptions{}},
	}}
	changes, err := AuthToSett(in)
	if err != nil || len(changes) != 4 || changes[3].Edit.Kind != kv.EditEnable {
		t.Fatal(changes, err)
	}
	out, lost := AuthFromSett(kv.AccessState{Enabled: true, Policies: []kv.Policy{*changes[0].SetPolicy}, Tokens: []kv.Token{*changes[1].SetToken, *changes[2].SetToken}})
	if fmt.Sprint(out) != fmt.Sprint(in) || lost != nil {
		t.Errorf("got %v, want %v; lost: %q", out, in, lost)
	}
	in.Users[1].Password = []byte("plain")
	if _, err := AuthToSett(in); err == nil || !strings.Contains(err.Error(), `"root"`) {
		t.Errorf("a password that is no hash: %v", err)
	}
}

func TestWhatEtcdCannotHoldIsReported(t *testing.T) {
	s, lost := AuthFromSett(kv.AccessState{
		Enabled:  true,
		Policies: []kv.Policy{{Name: "admin", Cluster: []kv.Permission{kv.PermissionAuth}}, {Name: "ops", Cluster: []kv.Permission{kv.PermissionMembers}}, {Name: "root"}},
		Tokens:   []kv.Token{{Name: "admin", Policy: "admin"}, {Name: "brief", Policy: "admin", ExpiresAt: time.Now()}, {Name: "weak", Policy: "root", User: true}},
	})
	if !s.Enabled || len(s.Users) != 2 || !slices.Equal(s.Users[0].GetRoles(), []string{"root"}) || s.Users[1].GetRoles() != nil {
		t.Errorf("%v", s)
	}
	for _, want := range []string{"policy admin", "role ops", "policy root", "token admin", "token brief", "no administrator"} {
		if !strings.Contains(strings.Join(lost, "\n"), want) {
			t.Errorf("%q is not in %q", want, lost)
		}
	}
}

func TestReportNamesTheLostPermissions(t *testing.T) {
	rights := []kv.Permission{kv.PermissionRead, kv.PermissionWrite, kv.PermissionDelete}
	s, lost := AuthFromSett(kv.AccessState{Policies: []kv.Policy{{Name: "shop", Rules: []kv.Rule{{Prefix: "shop/", Rights: rights}}}}})
	if got := s.Roles[0].GetKeyPermission(); len(got) != 1 || got[0].GetPermType() != authpb.Permission_WRITE {
		t.Errorf("the role has %v", got)
	}
	if len(lost) != 1 || !strings.Contains(lost[0], "the role shop lacks the permissions [read] on") {
		t.Errorf("lost: %q", lost)
	}
}

// sett export shows only the first lines of the report.
func TestMissingRootIsReportedFirst(t *testing.T) {
	ops := kv.NewUser("ops", hash).WithPolicies(kv.Root)
	for _, other := range []kv.Token{{Name: "app"}, kv.NewUser(kv.Root, hash)} {
		_, lost := AuthFromSett(kv.AccessState{Enabled: true, Tokens: []kv.Token{ops, other}})
		if len(lost) == 0 || !strings.Contains(lost[0], "/readyz") {
			t.Errorf("with %s: %q", other.Name, lost)
		}
	}
}

func TestRoleIsNeverMoreOpenThanItsPolicy(t *testing.T) {
	all := slices.Concat(reading, writing)
	key, rights := rapid.StringOfN(rapid.RuneFrom([]rune("ab")), 0, 3, -1), rapid.SliceOfDistinct(rapid.SampledFrom(all), rapid.ID)
	property.Check(t, func(t *rapid.T) {
		var p kv.Policy
		for _, prefix := range rapid.SliceOfNDistinct(key, 0, 5, rapid.ID).Draw(t, "prefixes") {
			p.Rules = append(p.Rules, kv.Rule{Prefix: prefix, Rights: rights.Draw(t, "rights")})
		}
		if r := (kv.Range{Start: key.Draw(t, "start"), End: key.Draw(t, "end")}); !r.Empty() {
			p.Ranges = []kv.RangeRule{{Range: r, Rights: rights.Draw(t, "rights")}}
		}
		permissions, lacking := Permissions(p)
		back := policyOf(&authpb.Role{KeyPermission: permissions})
		for _, k := range rapid.SliceOfN(key, 20, 20).Draw(t, "keys") {
			for _, permission := range all {
				if was, is := p.Allows(k, permission), back.Allows(k, permission); is && !was || is != was && !slices.Contains(lacking, permission) {
					t.Fatalf("%s of %q was %v, and is %v", permission, k, was, is)
				}
			}
		}
	})
}
