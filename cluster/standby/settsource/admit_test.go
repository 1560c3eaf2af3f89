package settsource_test

import (
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cluster/standby/settsource"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

func replacing(endpoint string) kv.StandbySource {
	src := *way(endpoint)
	src.Replace = true
	return src
}

func (s *site) cannotFollow(src kv.StandbySource, cause string) {
	s.t.Helper()
	check.Must(s.t, textIn(errOf(s.Follow(s.t.Context(), src)), cause))
}

func TestSourceHasOneStandby(t *testing.T) {
	t.Parallel()
	east, west, north := start(t), start(t), start(t)
	east.close()
	east.put("k", "v")
	west.follow(east, east.url)
	north.cannotFollow(*way(east.url), "--replace")
	north.cannotFollow(replacing(west.url), "takes no writes")
	if phase := north.record().Phase; phase != kv.StandbyNone {
		t.Fatalf("the refused cluster is %s", phase)
	}

	must(north.Follow(t.Context(), replacing(east.url)))(t)
	north.awaitEqual(east)
	west.awaitProblem("another standby")
	await(t, func() error { return textIn(west.read(adminToken, "k", stale), "rejects this standby") })
	west.cannotFollow(*way(east.url), "--replace")
	must(west.Follow(t.Context(), replacing(east.url)))(t)
	east.put("k", "back")
	west.awaitEqual(east)
}

// The emptied cluster stands for a source that has lost its disks, and was formed anew at its addresses.
func TestStandbyOfAnotherSourceMakesNoClusterActive(t *testing.T) {
	t.Parallel()
	emptied := start(t)
	ask := func(sourceID string) error {
		src := must(settsource.Open(*way(emptied.url), sourceID))(t)
		defer src.Close()
		src.Introduce("west", nil)
		return errOf(src.Head(t.Context()))
	}
	check.Must(t, textIn(ask("former"), "another cluster"))
	if got := emptied.record().Standbys; len(got) > 0 || emptied.node.FSM().Active() {
		t.Errorf("the cluster has the standbys %v, or is active", got)
	}
	check.Must(t, ask(emptied.id))
	if !emptied.node.FSM().Active() {
		t.Error("its own standby has not made the cluster active")
	}
}

func TestRefusedFollowReplacesNoStandby(t *testing.T) {
	east, west := startTwo(t)
	used := start(t)
	west.follow(east, east.url)
	must(used.Grant(t.Context(), time.Hour, client.OnceOptions{}))(t)
	used.cannotFollow(replacing(east.url), "only an empty cluster")
	used.put("k", "v")
	used.cannotFollow(replacing(east.url), "only an empty cluster")
	if got := east.record().Standbys; len(got) != 1 || got[0].ID != west.id {
		t.Errorf("the source has the standbys %v, want %s", got, west.id)
	}
}

func TestSecondStandbyOfAnOlderRecordFollowsUntilTheSwitch(t *testing.T) {
	east, west := startTwo(t)
	north, record := start(t), east.record()
	record.Standbys = []role.Standby{{ID: west.id}, {ID: north.id}}
	check.Must(t, east.node.Replica().StandbyStore().Change(t.Context(), record))
	east.put("k", "v")
	west.follow(east, east.url)
	north.follow(east, east.url)
	west.steps(kv.SwitchCheck, kv.SwitchDrain, kv.SwitchPromote)
	north.awaitProblem("takes no writes")
	start(t).cannotFollow(*way(west.url), east.id)
}
