package rolling

import (
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/testnode"
)

func TestSettingsMustLeadBackToTheCluster(t *testing.T) {
	t.Parallel()
	joins := func(ids ...string) *kv.Discovery { return &kv.Discovery{HasJoin: true, JoinLeadsTo: ids} }
	for _, c := range []struct {
		a, b *kv.Discovery
		want string
	}{
		{joins("b"), joins("c"), ""},
		{joins(), joins("a"), ""},
		{&kv.Discovery{BootstrapExpect: 3}, joins("a"), ""},
		{nil, joins("c"), ""},
		{&kv.Discovery{BootstrapExpect: 1, HasJoin: true, JoinLeadsTo: []string{"b"}}, joins("a"), "a second cluster"},
		{&kv.Discovery{}, joins("a"), "a lacks the setting join"},
		{joins("removed"), joins("c"), "join of a leads to no other member"},
	} {
		v := healthyView()
		v.nodes[0].Discovery, v.nodes[1].Discovery = c.a, c.b
		v.nodes[2].Discovery = joins("b")
		var r Restore
		if err := r.checkSettings(v, v.Members...); c.want == "" {
			check.Must(t, err)
		} else {
			wantError(t, err, c.want)
		}
		r.NewSettings = true
		check.Must(t, r.checkSettings(v, v.Members...))
	}
}

func TestLastOldNodeDoesNotLeave(t *testing.T) {
	t.Parallel()
	upgraded, holding := &[]kv.Finding{}, &[]kv.Finding{{Code: health.LevelHeld}}
	for i, c := range []struct {
		a, b, c *[]kv.Finding
		refused bool
	}{
		{upgraded, upgraded, upgraded, false},
		{upgraded, nil, nil, false},
		{upgraded, holding, nil, false},
		{upgraded, upgraded, nil, true},
		{upgraded, upgraded, holding, true},
	} {
		v := healthyView()
		v.nodes[0].Findings = c.a
		v.nodes[1].Findings = c.b
		v.nodes[2].Findings = c.c
		if err := new(Restore).checkLevel(v); (err != nil) != c.refused {
			t.Errorf("case %d: %v", i, err)
		}
		check.Must(t, (&Restore{Config: Config{NewSettings: true}}).checkLevel(v))
	}
}

func TestGrownClusterReportsWhichNodesComeBack(t *testing.T) {
	g := newRig(t)
	testnode.Start(t, func(c *config.Config, _ *node.Options) {
		c.ID, c.Nonvoter = "n2", true
		c.BootstrapExpect, c.Join = 0, g.cl.Endpoints()
	})
	r, err := g.open("a")
	check.Must(t, err)
	check.Must(t, r.await(t.Context(), r.Limit, func(v view) error {
		first, _ := v.member("n1")
		second, _ := v.member("n2")
		wantError(t, v.comesBack(first), "a second cluster")
		if v.discovery(second) == nil {
			return kv.ErrNotReady
		}
		return v.comesBack(second)
	}))
}

func TestNodeWithAClusterOfItsOwnEndsTheWaitAndTakesNoWrites(t *testing.T) {
	g := newRig(t)
	r, err := g.open("a")
	check.Must(t, err)
	r.journal.Cluster = "the one that n1 has left"
	r.journal.Step, r.journal.Left = kv.RollingReplaced, []Server{{ID: "n1"}}
	wantError(t, r.await(t.Context(), time.Minute, func(view) error { return nil }), "n1 has formed a second cluster")
	if _, err := g.cl.Put(t.Context(), "k", nil, client.WriteOptions{}); err == nil {
		t.Error("the second cluster has taken a write")
	}
}
