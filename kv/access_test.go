package kv

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/settkv/sett/test/property"
)

func TestPolicy(t *testing.T) {
	p := Policy{Name: "p", Rules: []Rule{
		{Prefix: "app/", Rights: []Permission{PermissionRead, PermissionWrite}},
		{Prefix: "app/secret/"},
		{Prefix: "app/secret/mine/", Rights: []Permission{PermissionRead}},
	}}
	for _, c := range []struct {
		key  string
		want bool
	}{{"app/x", true}, {"app", false}, {"app/secret/x", false}, {"app/secret", true}, {"app/secret/mine/x", true}, {"", false}} {
		if got := p.Allows(c.key, PermissionRead); got != c.want {
			t.Errorf("read %q: %v", c.key, got)
		}
	}
	for _, c := range []struct {
		r    Range
		want bool
	}{
		{PrefixRange("app/"), false}, {PrefixRange("app/a"), true}, {PrefixRange("app/secret/mine/"), true}, {PrefixRange(""), false},
		{Range{"app/", "app/secret/"}, true}, {Range{"app/", "app/secret/\x00"}, false}, {Range{"app/secret0", "app0"}, true}, {Range{"app/t", "b"}, false},
	} {
		if got := p.AllowsRange(c.r, PermissionRead); got != c.want {
			t.Errorf("read %q: %v", c.r, got)
		}
	}
	if p.Allows("app/x", PermissionDelete) || p.Allows("app/secret/mine/x", PermissionWrite) {
		t.Error("a permission was given that no rule names")
	}
	admin := Policy{Cluster: []Permission{PermissionAuth}}
	if !admin.AllowsRange(Range{}, PermissionDelete) || !admin.Has(PermissionMembers) || (&Policy{Cluster: []Permission{PermissionMembers}}).Allows("k", PermissionRead) {
		t.Error("only auth and snapshots include the permissions on keys")
	}
}

// The rule with the longest prefix decides on a key, and a range is allowed if, and only if, each of its keys is.
func TestPolicyFollowsModel(t *testing.T) {
	// Prefixes and bounds have up to 2 bytes. Longer keys, and the bytes between theirs, show all that rules can decide.
	keys := []string{""}
	for from := 0; len(keys[from]) < 3; from++ {
		for _, b := range []byte{0, 1, 'a', 'b', 'c', 'd', 0xff} {
			keys = append(keys, keys[from]+string([]byte{b}))
		}
	}
	text := rapid.Map(rapid.SliceOfN(rapid.SampledFrom([]byte{0, 'a', 'c', 0xff}), 0, 2), func(b []byte) string { return string(b) })
	property.Check(t, func(t *rapid.T) {
		var p Policy
		for _, prefix := range rapid.SliceOfNDistinct(text, 0, 8, rapid.ID[string]).Draw(t, "prefixes") {
			r := Rule{Prefix: prefix}
			if rapid.Bool().Draw(t, "allowed") {
				r.Rights = []Permission{PermissionRead}
			}
			p.Rules = append(p.Rules, r)
		}
		r := Range{Start: text.Draw(t, "start"), End: text.Draw(t, "end")}
		all := true
		for _, k := range keys {
			allowed, length := false, -1
			for _, rule := range p.Rules {
				if strings.HasPrefix(k, rule.Prefix) && len(rule.Prefix) > length {
					allowed, length = len(rule.Rights) > 0, len(rule.Prefix)
				}
			}
			if p.Allows(k, PermissionRead) != allowed {
				t.Fatalf("%+v on %q: want %v", p.Rules, k, allowed)
			}
			all = all && (allowed || !r.Contains(k))
		}
		if !r.Empty() && p.AllowsRange(r, PermissionRead) != all {
			t.Fatalf("%+v on %q: want %v", p.Rules, r, all)
		}
	})
}

// A transaction can have thousands of ranges, and a policy a thousand prefixes.
func TestRangesAreCheckedWithoutPassingAllRules(t *testing.T) {
	var rules []Rule
	for i := range MaxPolicyRules - 1 {
		rules = append(rules, Rule{Prefix: fmt.Sprintf("app/%04d/", i), Rights: []Permission{PermissionRead}})
	}
	rights := []Permission{PermissionRead, PermissionWrite}
	stored, err := json.Marshal(Policy{Name: "p", Rules: append(rules, Rule{Prefix: "app/", Rights: rights})})
	if err != nil {
		t.Fatal(err)
	}
	var p Policy
	if err := json.Unmarshal(stored, &p); err != nil {
		t.Fatal(err)
	}
	if n := len(p.granted[PermissionRead]); n != 1 { // they touch each other
		t.Errorf("the permission to read has %d ranges, want 1", n)
	}
	if !p.AllowsRange(PrefixRange("app/"), PermissionRead) || p.AllowsRange(PrefixRange("app/"), PermissionWrite) {
		t.Error("the stored policy decides otherwise")
	}
	// Work on the rules would allocate: their order, or the ends of their prefixes.
	r := PrefixRange("app/")
	if n := testing.AllocsPerRun(10, func() { p.AllowsRange(r, PermissionWrite) }); n != 0 {
		t.Errorf("a check allocates %v times", n)
	}
}
