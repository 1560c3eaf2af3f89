package pair

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
)

// Each history has 80 random events. An operator then repairs the lines, and does what the statuses say.
func TestHistoriesKeepOneWriter(t *testing.T) {
	seen := map[string]int{}
	for seed := range uint64(10_000) {
		w := newWorld(t, seed, seen)
		for range 80 {
			w.lossy = true
			w.event()
			for _, s := range w.sites {
				w.guard(s)
			}
			w.lossy = false
			w.want(w.overruled || w.writers() <= 1, "only an operator's override makes a second writer")
			if w.rng.IntN(8) == 0 {
				w.checkWatches()
			}
		}
		w.leadOut()
	}
	events := []string{"is promoted from sett", "is promoted from etcd", "switch --force", "unfence", "is emptied"}
	events = append(events, "moves", "refuses to be forced beside a sibling", "is restored from its backups")
	for _, s := range []Situation{
		Unconfirmed, Restored, AwaitsMerge, ThirdCluster, StandbyWrites, SiblingWrites, Returned, Unfinished, Fenced,
		Superseded,
	} {
		events = append(events, fmt.Sprint("leaves situation ", s))
	}
	for _, event := range events {
		if seen[event] == 0 {
			t.Errorf("no site %s", event)
		}
	}
	t.Log(seen)
}

// The fences of two forced sites can cross, which is too rare for the random histories.
func TestTwoFencedSitesHaveAWayOut(t *testing.T) {
	w := newWorld(t, 1, map[string]int{})
	for i, s := range w.sites[:2] {
		other := w.sites[1-i]
		s.rec = Record{Phase: kv.StandbyFenced, Source: other.way(), SourceID: other.id}
	}
	w.leadOut()
	w.want(w.writers() == 1 && w.seen["unfence"] == 1, "one site takes writes in the end")
}

// newWorld returns a source, its standby and a site that is empty or a second standby.
func newWorld(t *testing.T, seed uint64, seen map[string]int) *world {
	w := &world{T: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 0)), seen: seen, cut: map[string]bool{}}
	w.sites = []*site{{address: "a"}, {address: "b"}, {address: "c"}}
	for _, s := range w.sites {
		w.empty(s)
	}
	a := w.sites[0]
	if w.seed%4 == 0 {
		a.kind = kv.SourceEtcd
	}
	a.old = w.seed%8 == 2
	a.rev, a.data = 2, 1
	w.follow(w.sites[1], a)
	if w.seed%5 == 0 {
		w.follow(w.sites[2], a)
	}
	return w
}

func (w *world) writers() (n int) {
	for _, s := range w.sites {
		if s.active() {
			n++
		}
	}
	return n
}

func (w *world) event() {
	i := w.rng.IntN(3)
	s, other := w.sites[i], w.sites[(i+1+w.rng.IntN(2))%3]
	switch n := w.rng.IntN(100); {
	case n < 24:
		w.work(s)
		w.work(other)
	case n < 44:
		w.run("switch", s, nil)
	case n < 62:
		commands := []string{"switch --abort", "follow --discard", "switch --force", "switch --force", "unfence"}
		if w.seed%3 == 0 { // these operators override nothing
			commands = commands[:2]
		}
		w.run(commands[w.rng.IntN(len(commands))], s, other)
	case n < 68:
		w.watch(s)
	case n < 74 && s.active() && !s.down:
		w.clock++
		s.rev, s.data = s.rev+1, w.clock
	case n < 77:
		s.promotion.Awaited = false // the command or the leader is killed
	case n < 86:
		s.down, s.promotion.Awaited = !s.down && w.rng.IntN(2) == 0, false
		w.note(s, "is down:", fmt.Sprint(s.down))
	case n < 94:
		l := line(s, other)
		w.cut[l] = !w.cut[l] && w.rng.IntN(2) == 0
		w.note(s, "is cut off:", fmt.Sprint(l, " ", w.cut[l]))
	case s.kind == kv.SourceEtcd:
		if !s.down && w.seed%3 != 0 {
			s.alarm, w.overruled = Fence{}, true
			w.note(s, "is disarmed", "")
		}
	case n < 99 && len(w.late) > 0:
		w.late[w.rng.IntN(len(w.late))]()
	case n == 99 && w.seed%3 == 1 && s.rec.IsStandby():
		w.restore(s)
	case n == 99:
		w.note(s, "is emptied", "")
		w.empty(s)
	}
}

// checkWatches lets all sites look at each other. Two writers that reach each other then need a grave finding at one of
// them, whatever the third site does.
func (w *world) checkWatches() {
	for _, s := range w.sites {
		w.watch(s)
	}
	grave := map[*site]bool{}
	for _, s := range w.sites {
		status, _ := w.watch(s)
		grave[s] = status.Finding().Gravity == kv.GravityGrave
		w.want(!s.restored || s.down || s.vouched || grave[s], "a restored standby has a grave finding of its own")
	}
	for _, s := range w.sites {
		for _, other := range w.sites {
			if s == other || s.down || !w.look(s, other).Alive || !s.active() || !other.active() {
				continue
			}
			excused := s.vouched || other.vouched || s.inherited(other) || other.inherited(s)
			w.want(grave[s] || grave[other] || excused, "two writers in sight have a grave finding")
			if s.took[other.id] != 0 {
				w.want(grave[s], "the site that took the writes reports an old side that takes some too")
				_, overruled := other.took[s.id]
				overruled = overruled || other.lifted[s.id] != 0
				w.want(other.kind == kv.SourceEtcd || overruled, "a returning Sett is fenced at the first contact")
			}
		}
	}
}

// inherited reports whether old is an etcd whose writes s has got from a third site, by a planned switch. Only that
// site has the credentials to watch it.
func (s *site) inherited(old *site) bool {
	return old.kind == kv.SourceEtcd && s.took[old.id] == 0 && s.planned
}

// leadOut follows the remedies until no status has one. Some sites stay down.
func (w *world) leadOut() {
	clear(w.cut)
	for _, s := range w.sites {
		s.down, s.promotion.Awaited = s.down && w.rng.IntN(3) == 0, false
		w.note(s, "stays down:", fmt.Sprint(s.down))
	}
	w.checkWatches()
	for range 10 {
		sound := true
		for _, i := range w.rng.Perm(3) {
			s := w.sites[i]
			w.guard(s)
			w.work(s)
			w.work(s) // an abort may turn into a promotion
			if status, other := w.watch(s); status != Quiet {
				sound = false
				w.note(s, fmt.Sprint("leaves situation ", status), other.id)
				w.remedy(status.Finding().Remedy, s, other)
			}
		}
		if sound {
			w.checkWatches()
			w.checkNoCircle()
			return
		}
	}
	w.want(false, "the remedies lead out")
}

func (w *world) checkNoCircle() {
	for _, s := range w.sites {
		for hops := 0; !s.down && s.rec.IsStandby() && w.at(s.rec.Source).id == s.rec.SourceID; hops++ {
			w.want(hops < len(w.sites), "each chain of standbys ends at a writer, or at a lost site")
			s = w.at(s.rec.Source)
		}
	}
}

// remedy runs the first command that the text names and that fits. Stopping a site counts only where it is named.
func (w *world) remedy(text string, s, other *site) {
	try := func(command string, at, source *site) bool {
		return strings.Contains(text, "sett standby "+command) && w.run(command, at, source)
	}
	old, standby := other, s
	if s.rec.Phase == kv.StandbyFenced {
		old, standby = s, other
	}
	rejoin := func() bool {
		return try("follow --discard", old, w.sites[0]) || try("follow --discard", old, w.sites[1]) ||
			try("follow --discard", old, w.sites[2])
	}
	if strings.Contains(text, "sett standby confirm") { // the operator stops the other writers first
		for _, other := range w.sites {
			other.down = other.down || other != s && other.active()
		}
		w.run("confirm", s, nil)
		return
	}
	inTouch := w.look(s, other).ID == s.rec.SourceID
	switch {
	case inTouch && try("switch --abort", standby, nil):
	case strings.Contains(text, "--force"):
		other.down = true // a refusal names the cluster that has the source's address, or a sibling that takes writes
		for _, blocker := range w.sites {
			blocker.down = blocker.down || blocker == w.rival(s) || slices.Contains(s.rec.Members, blocker.address)
		}
		try("switch --force", s, nil)
	case !other.down && rejoin(), try("unfence", s, nil), other.data == 0 && try("forget", s, nil):
	case strings.Contains(text, "stop all its members"):
		other.down = true
	}
}

func TestSourceThatIsRolledBackAfterAPlannedSwitchIsFenced(t *testing.T) {
	w := newWorld(t, 1, map[string]int{})
	a, b := w.sites[0], w.sites[1]
	snapshot := *a
	for range 2 {
		w.run("switch", b, nil)
		w.work(b)
	}
	status, _ := w.watch(b)
	w.want(b.active() && status == Quiet, "the switch is complete")
	*a = snapshot
	status, _ = w.watch(b)
	w.want(!a.active() && status == AwaitsMerge, "the old side is fenced and reported")
}

func TestFencedSiteFollowsNoUnrelatedCluster(t *testing.T) {
	w := newWorld(t, 1, map[string]int{})
	a, b := w.sites[0], w.sites[1]
	c := w.sites[2]
	w.run("switch", b, nil)
	w.work(b)
	c.rev, c.data = 100, 100
	w.want(a.rec.FencedBy(b.id) && !w.follow(a, c), "a fenced site keeps its data")
}
