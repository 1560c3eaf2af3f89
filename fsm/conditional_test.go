package fsm

import (
	"fmt"
	"testing"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// All commands share one entry, so each condition must see the commands before it.
func TestConditionalChangesAreAtomicAndGolden(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.apply(EncodeLevel(feature.Level4))
	read := []kv.Permission{kv.PermissionRead}
	policy := func(end string) kv.AccessChange {
		return kv.AccessChange{SetPolicy: &kv.Policy{
			Name: "p", Cluster: []kv.Permission{kv.PermissionDebug}, Rules: []kv.Rule{{Prefix: "\xff/", Rights: read}},
			Ranges: []kv.RangeRule{{Range: kv.Range{Start: "a", End: end}, Rights: read}},
		}}
	}
	quota := func(keys uint64) kv.DirectoryQuota {
		return kv.DirectoryQuota{Directory: "q/", Quota: kv.Quota{Keys: keys, Bytes: 1000}}
	}
	absent, present := request.Condition{Kind: request.Absent}, request.Condition{Kind: request.Present}
	firstPolicy := request.Condition{Kind: request.Tagged, Tag: request.PolicyTag(policy("b").SetPolicy)}
	firstQuota := request.Condition{Kind: request.Tagged, Tag: request.QuotaTag(quota(1))}
	var cmds [][]byte
	steps := []struct {
		cmd     []byte
		applied bool
	}{
		{EncodePolicyIf(present, policy("x")), false}, {EncodeQuotaIf(present, quota(9)), false},
		{EncodePolicyIf(absent, policy("b")), true}, {EncodeQuotaIf(absent, quota(1)), true},
		{EncodePolicyIf(absent, policy("x")), false}, {EncodeQuotaIf(absent, quota(9)), false},
		{EncodePolicyIf(firstPolicy, policy("c")), true}, {EncodeQuotaIf(firstQuota, quota(2)), true},
		{EncodePolicyIf(firstPolicy, policy("x")), false}, {EncodeQuotaIf(firstQuota, quota(9)), false},
		{EncodePolicyIf(firstPolicy, kv.AccessChange{DropPolicy: "p"}), false},
	}
	for _, s := range steps {
		if _, err := command.Check(s.cmd); err != nil || command.Level(s.cmd) != feature.Level4 {
			t.Errorf("%s has the level %d: %v", command.Describe(s.cmd), command.Level(s.cmd), err)
		}
		cmds = append(cmds, s.cmd)
	}
	var out []byte
	for i, r := range m.apply(cmds...) {
		if (r.Err == nil) != steps[i].applied {
			t.Errorf("%s: %v", command.Describe(cmds[i]), r.Err)
		}
		out = fmt.Appendf(out, "%s\n%x\n%q\n", command.Describe(cmds[i]), cmds[i], command.EncodeResult(&r))
	}
	checkGolden(t, "conditional.golden", out)
	m.restart()
	p, q := m.Access().Policies()[0], m.Quotas()[0]
	if request.PolicyTag(&p) != request.PolicyTag(policy("c").SetPolicy) || q != quota(2) {
		t.Errorf("after a restart: %+v and %+v", p, q)
	}
	if _, err := command.Check(EncodeQuotaIf(request.Condition{Kind: request.Tagged + 1}, quota(1))); err == nil {
		t.Error("an unknown condition is accepted")
	}
}
