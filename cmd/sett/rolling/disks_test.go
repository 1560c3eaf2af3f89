package rolling

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

func healthyView() (v view) {
	for _, id := range []string{"a", "b", "c"} {
		v.Members = append(v.Members, kv.Member{ID: id, ServerID: id, Voter: true, State: kv.StateAlive})
		v.nodes = append(v.nodes, status.Node{Health: status.Ready, Status: kv.Status{ID: id, ServerID: id}})
	}
	return v
}

func TestNoServerLeavesWhileTheQuorumMayNeedIt(t *testing.T) {
	g := newRig(t)
	check.Must(t, healthyView().canSpare("a"))
	for want, spoil := range map[string]func(*view){
		"b is gone":             func(v *view) { v.Members[1].State = kv.StateGone },
		"b is not ready":        func(v *view) { v.nodes[1].Health = status.NotReady },
		"b is nearly full":      func(v *view) { v.nodes[1].Disk.Full = true },
		"b receives a snapshot": func(v *view) { v.Members[1].Install = &kv.Install{} },
		"the cluster has 2":     func(v *view) { v.Members[1].Voter = false },
		"b can't reach c":       func(v *view) { v.cuts = []kv.Cut{{From: "b", To: "c"}} },
		"a second cluster":      func(v *view) { v.nodes[0].Discovery = &kv.Discovery{BootstrapExpect: 1} },
		"two clusters":          func(v *view) { v.conflicts = []string{"two clusters"} },
	} {
		r, err := g.open("backup")
		check.Must(t, err)
		r.journal.Left = []Server{{ID: "a", ServerID: "a"}}
		v := healthyView()
		v.at = g.cl
		spoil(&v)
		_, err = r.remove(t.Context(), v)
		wantError(t, err, want)
	}
}

func TestNodeThatWasRenewedOrRemovedMeanwhileKeepsItsDisk(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		id   string
		step kv.RollingStep
		want fate
	}{
		{"a", kv.RollingUntouched, renewed}, {"a", kv.RollingRemoving, renewed},
		{"d", kv.RollingReplaced, renewed}, {"d", kv.RollingUntouched, dropped},
	} {
		var r Restore
		r.journal.Left, r.journal.Step = []Server{{ID: c.id, ServerID: "old"}}, c.step
		if got, err := r.remove(t.Context(), healthyView()); err != nil || got != c.want {
			t.Errorf("%+v: got %v, %v", c, got, err)
		}
	}
}

func TestClusterReportsTheNodeThatIsOut(t *testing.T) {
	g := newRig(t)
	r, err := g.open("a")
	check.Must(t, err)
	for version, c := range []struct {
		id   string
		want bool
	}{{"n2", true}, {"n1", false}} {
		progress := &kv.RollingRestore{Runner: "r", Step: kv.RollingRemoving, Left: []Server{{ID: c.id, ServerID: "old"}}}
		check.Must(t, g.cl.RecordRolling(t.Context(), kv.RollingRecord{Version: uint64(version + 1), Rolling: progress}))
		check.Must(t, r.await(t.Context(), time.Minute, func(view) error { // a new node has no record of its name yet
			list, err := status.NodeFindings(t.Context(), g.cl)
			if slices.ContainsFunc(list, func(f kv.Finding) bool { return f.Code == health.RollingOut }) != c.want {
				return fmt.Errorf("with %s next: %v", c.id, list)
			}
			return err
		}))
	}
}
