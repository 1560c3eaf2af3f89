package role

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
			for _, s := range w.sites {
				w.want(!s.restored || !s.active(), "a restored cluster is not active")
				w.want(s.restored || s.data == 0 || s.kind == kv.SourceEtcd || s.active() == (s.rec.Phase == kv.StandbyNone),
					"a site of a pair is active while it takes writes")
			}
			if w.rng.IntN(8) == 0 {
				w.checkWatches()
			}
		}
		w.leadOut()
	}
	events := []string{"is promoted from sett", "is promoted from etcd", "switch --force", "unfence", "is emptied"}
	events = append(events, "replaces a standby", "is not supplied", "is restored from its backups", "is activated")
	for _, s := range []Situation{AwaitsMerge, ThirdCluster, Returned, unfinished, Fenced, Superseded} {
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

// newWorld returns a source, its standby and a site that is empty or has tried to follow too.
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
	a.rev, a.data = 2, 1
	w.follow(w.sites[1], a, false)
	if w.seed%5 == 0 {
		w.follow(w.sites[2], a, w.seed%2 == 0)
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
		commands := []string{
			"switch --abort", "follow --discard", "follow --discard --replace", "switch --force", "switch --force", "unfence",
		}
		if w.seed%3 == 0 { // these operators override nothing
			commands = commands[:3]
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

// checkWatches lets all sites look at each other. A site that has taken the writes of another one then needs a grave
// finding if that takes some too, whatever the third site does.
func (w *world) checkWatches() {
	for _, s := range w.sites {
		w.watch(s)
	}
	grave := map[*site]bool{}
	for _, s := range w.sites {
		status, _ := w.watch(s)
		grave[s] = findingOf(status).Gravity == kv.GravityGrave
	}
	for _, s := range w.sites {
		for _, other := range w.sites {
			if s == other || s.down || !w.look(s, other).Alive || !s.active() || !other.active() {
				continue
			}
			if s.took[other.id] != 0 {
				w.want(grave[s], "the site that took the writes reports an old side that takes some too")
				_, overruled := other.took[s.id]
				overruled = overruled || other.lifted[s.id] != 0
				w.want(other.kind == kv.SourceEtcd || overruled, "a returning Sett is fenced at the first contact")
			}
		}
	}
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
				w.remedy(findingOf(status).Remedy, s, other)
			}
		}
		if sound {
			w.checkWatches()
			return
		}
	}
	w.want(false, "the remedies lead out")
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
		return strings.Contains(text, "sett standby follow --discard") && slices.ContainsFunc(w.sites, func(to *site) bool {
			return w.run("follow --discard --replace", old, to) // a refusal names the second flag
		})
	}
	inTouch := w.look(s, other).ID == s.rec.SourceID
	switch {
	case inTouch && try("switch --abort", standby, nil):
	case strings.Contains(text, "--force"):
		other.down = true // a refusal names the cluster that has the source's address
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
	w.want(a.rec.FencedBy(b.id) && !w.follow(a, c, true), "a fenced site keeps its data")
}
