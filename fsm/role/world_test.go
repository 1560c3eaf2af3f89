package role

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

var errSilent = errors.New("no response")

// site is a simulated cluster. Its address stays when it is emptied, and its id does not.
type site struct {
	address, id string
	kind        kv.SourceKind
	down        bool
	rec         Record
	rev         kv.Revision
	// data names the last write, and is 0 in an empty cluster.
	data      int
	promotion Promotion
	// alarm is the fence of an etcd.
	alarm Fence

	// Only the checks use the other fields. attempt counts the site's switches. took has the attempt in which it took
	// the writes of a cluster, and lifted the attempt of a cluster whose fence its operator has lifted.
	attempt, fencedIn int
	took, lifted      map[string]int
	// supplies is the cluster that has got data since the last change of the phase, or the last replacement.
	supplies string
	// restored is set from the restore of a backup until the site is forced, follows, or gets a standby.
	restored bool
}

func (s *site) way() kv.StandbySource {
	return kv.StandbySource{Kind: s.kind, Endpoints: []string{s.address}}
}

// active reports whether the site gets clients from a proxy.
func (s *site) active() bool {
	if s.kind == kv.SourceEtcd {
		return s.alarm == Fence{}
	}
	return s.rec.Active
}

// world has three sites. It models the network, the data and etcd, and leaves each decision to the package.
type world struct {
	*testing.T
	rng   *rand.Rand
	seed  uint64
	log   [][3]string
	seen  map[string]int
	sites []*site
	cut   map[string]bool
	// late has orders that may still arrive, also a second time.
	late  []func()
	lossy bool
	clock int
	// overruled is set once an operator has forced a site, or has lifted a fence.
	overruled bool
}

func (w *world) note(s *site, event, detail string) {
	w.log = append(w.log, [3]string{s.id, event, detail})
	w.seen[event]++
}

func (w *world) want(holds bool, rule string) {
	if holds {
		return
	}
	var text strings.Builder
	for _, line := range w.log {
		fmt.Fprint(&text, line)
	}
	for _, s := range w.sites {
		fmt.Fprintf(&text, "\n%v", *s)
	}
	w.Fatalf("seed %d breaks the rule: %s\n%s", w.seed, rule, &text)
}

func (w *world) empty(s *site) {
	w.clock++
	*s = site{
		address: s.address, id: fmt.Sprint(s.address, w.clock), kind: kv.SourceSett, rev: 1,
		took: map[string]int{}, lifted: map[string]int{},
	}
}

// restore replaces the standby s by a new cluster with its data.
func (w *world) restore(s *site) {
	data := s.data
	w.note(s, "is restored from its backups", "")
	w.empty(s)
	s.data, s.rev = data, kv.Revision(1000*w.clock)
	s.restored = true
}

func line(a, b *site) string { return min(a.address, b.address) + max(a.address, b.address) }

func (w *world) of(address string) *site { return w.sites[address[0]-'a'] }

func (w *world) at(way kv.StandbySource) *site { return w.of(way.Endpoints[0]) }

func (w *world) look(from, to *site) Sight {
	if to.down || w.cut[line(from, to)] {
		return Sight{}
	}
	return Sight{Alive: true, ID: to.id, Phase: to.rec.Phase, Partner: to.rec.SourceID, Revision: to.rev}
}

// change is the state machine's part in a step.
func (w *world) change(s *site, edit func(*Record)) {
	next := s.rec
	edit(&next)
	w.want(s.rec.LeadsTo(next.Phase), "the state machine accepts each step")
	if next.Phase != s.rec.Phase {
		w.note(s, "enters "+string(next.Phase), next.SourceID)
		s.supplies = ""
	}
	next.Settle(s.rec, time.Unix(int64(s.attempt), 0))
	next.SettleActive(s.rec, false)
	next.Version++
	s.rec = next
	if s.restored && (len(next.Standbys) > 0 || next.Phase != kv.StandbyNone) { // an operator has paired it
		s.restored, w.overruled = false, true
	}
	for _, other := range w.sites {
		if s.rec.Phase == kv.StandbyFollowing {
			delete(other.took, s.id)
		}
	}
}

// order sends an order of an attempt. The order or its response may be lost, and the order may arrive again.
func (w *world) order(from, to *site, attempt int, o Order) error {
	if w.look(from, to).ID != o.Source {
		return errSilent
	}
	if to.kind == kv.SourceEtcd {
		return to.obeyAsEtcd(o)
	}
	deliver := func() error {
		if to.down || to.id != o.Source {
			return errSilent
		}
		next, err := to.rec.HandleFence(to.rev, o)
		if next != nil {
			if o.Step == kv.SwitchDrain {
				w.want(to.lifted[o.Fence.Standby] != attempt, "a lifted fence is not raised again")
				to.fencedIn = attempt
			}
			w.change(to, func(r *Record) { *r = *next })
		}
		if o.Step == kv.SwitchAbort && to.rec.RetiredBy(o.Fence) {
			return ErrRetired
		}
		return err
	}
	if !w.lossy || w.rng.IntN(4) > 0 {
		return deliver()
	}
	w.late = append(w.late, func() { deliver() })
	if w.rng.IntN(2) == 0 {
		deliver()
	}
	return errSilent
}

func (s *site) obeyAsEtcd(o Order) error {
	switch {
	case s.alarm != Fence{} && s.alarm != o.Fence:
		if o.Step != kv.SwitchAbort {
			return errors.New("another alarm is raised")
		}
	case o.Step == kv.SwitchDrain:
		s.alarm = o.Fence
	case o.Step == kv.SwitchAbort:
		s.alarm = Fence{}
	case o.Step == kv.SwitchPromote && s.alarm != o.Fence:
		return ErrUnfenced
	case o.Step == kv.SwitchPromote:
		return ErrRunning
	}
	return nil
}

// work is one round of the leader's job.
func (w *world) work(s *site) {
	r := s.rec
	if s.down || !r.IsStandby() {
		return
	}
	source := w.at(r.Source)
	order := func(step kv.SwitchStep, final kv.Revision) error {
		return w.order(s, source, s.attempt, Order{Source: r.SourceID, Step: step, Fence: r.Fence, Final: final})
	}
	var err error
	switch r.Phase {
	case kv.StandbyFollowing:
		if w.look(s, source).ID == r.SourceID && source.rev >= s.rev && w.admits(source, s) {
			s.rev, s.data = source.rev, source.data
			s.rec.Recopy = false
		}
	case kv.StandbyDraining:
		err = order(kv.SwitchDrain, 0)
		if err == nil {
			s.rev, s.data = source.rev, source.data
			w.change(s, func(r *Record) { r.Phase, r.Final = kv.StandbyDrained, s.rev })
		}
	case kv.StandbyAborting:
		if err := order(kv.SwitchAbort, 0); err == nil || errors.Is(err, ErrRetired) {
			w.change(s, func(r *Record) { r.EndAbort(err) })
		}
	case kv.StandbyPromoting:
		wasStandby, isEtcd := source.rec.IsStandby(), source.kind == kv.SourceEtcd
		err = order(kv.SwitchPromote, r.RetireAt(s.promotion))
		if isEtcd && source.down && !w.cut[line(s, source)] {
			err = nil
		}
		err = r.CheckPromotion(s.promotion, err)
		if err == nil {
			w.want(s.promotion.Awaited || wasStandby, "only a waiting command promotes")
			w.want(s.data == source.data, "a switch loses no write")
			w.note(s, "is promoted from "+string(source.kind), "")
			w.change(s, (*Record).Promote)
			if isEtcd {
				s.took[source.id] = s.attempt
			}
		}
	}
	if errors.Is(err, ErrUnfenced) {
		w.change(s, func(next *Record) { next.Fail(r, "unfenced") })
	}
}

// admits reports whether a source supplies the site s.
func (w *world) admits(source, s *site) bool {
	if source.kind == kv.SourceEtcd {
		return true
	}
	next := source.rec
	err := next.Admit(s.id)
	if !reflect.DeepEqual(next, source.rec) {
		w.change(source, func(r *Record) { *r = next })
	}
	if err != nil {
		w.note(s, "is not supplied", source.id)
		return false
	}
	w.want(source.supplies == "" || source.supplies == s.id, "a source supplies only one standby")
	source.supplies = s.id
	return true
}

// enroll is the part of sett standby follow at the source.
func (w *world) enroll(s, source *site, replace bool) bool {
	if replace && source.kind == kv.SourceSett {
		next, _ := source.rec.HandleFence(source.rev, Order{Step: StepReplace, Fence: Fence{Standby: s.id}})
		if next != nil {
			w.note(s, "replaces a standby", source.id)
			w.change(source, func(r *Record) { *r = *next })
			source.supplies = s.id
		}
	}
	return w.admits(source, s)
}

// mayForce is the check before a forced switch.
func (w *world) mayForce(s *site) bool {
	if s.rec.Phase == kv.StandbyNone {
		return s.restored
	}
	return s.rec.IsStandby() && s.rec.MayForce(s.id, w.look(s, w.at(s.rec.Source)))
}

// guard models the view that a drained standby has of etcd.
func (w *world) guard(s *site) {
	r := s.rec
	if r.Source.Kind != kv.SourceEtcd || r.Phase != kv.StandbyDrained && r.Phase != kv.StandbyPromoting {
		return
	}
	switch etcd := w.at(r.Source); {
	case s.down || w.cut[line(s, etcd)]:
		s.promotion.Blind = true
	case etcd.down:
	case etcd.rev > r.Final:
		w.change(s, func(next *Record) { next.Fail(r, "etcd took a write") })
	default:
		s.promotion.Blind = false
	}
}

// watch is one round of a site's watches. It returns the site's status, and the site that this is about.
func (w *world) watch(s *site) (status Situation, about *site) {
	if s.down {
		return Quiet, nil
	}
	report := func(now Situation, other *site) {
		if now > status {
			status, about = now, other
		}
	}
	for _, watch := range s.rec.Watched() {
		worst, at := Quiet, s
		for _, address := range watch.Source.Endpoints {
			old := w.of(address)
			if s.rec.ShouldFence(s.rev, watch, w.look(s, old)) {
				w.want(old.kind == kv.SourceSett, "a returning etcd is not fenced")
				fence := Fence{Standby: s.id, Number: watch.Fence, Back: new(s.way()), Superseded: true}
				o := Order{Source: watch.ID, Step: kv.SwitchDrain, Fence: fence}
				w.order(s, old, int(watch.Since.Unix()), o)
			}
			if now := s.rec.Judge(s.id, watch, w.look(s, old)); now > worst {
				worst, at = now, old
			}
		}
		report(worst, at)
	}
	if s.rec.Switching() || s.rec.Phase == kv.StandbyAborting {
		return unfinished, w.at(s.rec.Source)
	}
	return status, about
}

// unfinished is the status of a site in the middle of its switch.
const unfinished = Superseded + 1

func findingOf(status Situation) kv.Finding {
	if status == unfinished {
		return health.SwitchUnfinished.Of("")
	}
	return status.Finding()
}

// run runs a command at the site s, and reports whether it was accepted. other is the source for follow.
func (w *world) run(command string, s, other *site) (ok bool) {
	if s.down || s.kind == kv.SourceEtcd {
		return false
	}
	switch r := s.rec; command {
	case "follow --discard", "follow --discard --replace":
		ok = w.follow(s, other, command != "follow --discard")
	case "switch":
		ok = w.advance(s)
	case "switch --abort":
		ok = r.IsStandby()
		w.change(s, func(r *Record) { r.AskAbort(s.id) })
	case "switch --force", "unfence":
		ok = command == "unfence" && r.Phase == kv.StandbyFenced || command != "unfence" && w.mayForce(s)
		if ok {
			w.force(s)
		}
	case "forget":
		w.change(s, (*Record).Forget)
		clear(s.took)
		ok = true
	}
	if ok {
		w.note(s, command, "")
	}
	return ok
}

func (w *world) follow(s, source *site, replace bool) bool {
	sight, way := w.look(s, source), source.way()
	switch {
	case !sight.Alive || source.data == 0 || s == source:
		return false
	case s.data == 0 || s.rec.IsStandby():
		next, head := s.rec, Head{ClusterID: sight.ID, Revision: sight.Revision, Phase: sight.Phase}
		q := FollowRequest{Own: s.rev, Source: way, Discard: true, Head: head}
		if s.rec.SourceID == sight.ID && !replace || next.Follow(q) != nil || !w.enroll(s, source, replace) {
			return false
		}
		next.Copied = true
		w.change(s, func(r *Record) { *r = next })
		w.work(s)
		return true
	}
	q := FollowRequest{Source: way, Discard: true}
	for next := s.rec; source.kind == kv.SourceSett && next.Rejoin(s.id, s.rev, q, sight) == nil; next = s.rec {
		if !w.enroll(s, source, replace) {
			break
		}
		w.change(s, func(r *Record) { *r = next })
		if s.rec.IsStandby() {
			delete(s.took, source.id)
			return true
		}
	}
	return false
}

// advance takes the next step of sett standby switch.
func (w *world) advance(s *site) bool {
	r := s.rec
	if r.Phase != kv.StandbyFollowing {
		s.promotion.Awaited = r.Switching() && r.AskPromotion() == nil
		w.change(s, func(next *Record) { *next = r })
		return s.promotion.Awaited
	}
	fence := r.NextFence(s.id, new(s.way()))
	source, check := w.at(r.Source), Order{Source: r.SourceID, Step: kv.SwitchCheck, Fence: fence}
	if r.Recopy || w.order(s, source, 0, check) != nil || !w.admits(source, s) {
		return false
	}
	s.attempt++
	w.change(s, func(next *Record) { next.Begin(r, fence) })
	return true
}

func (w *world) force(s *site) {
	r, old := &s.rec, s.rec
	switch r.Phase {
	case kv.StandbyNone:
		w.note(s, "is activated", "")
	case kv.StandbyFenced:
		s.lifted[r.SourceID] = s.fencedIn
	case kv.StandbyFollowing:
		s.attempt++
	}
	if r.IsStandby() {
		other := w.at(r.Source)
		w.want(!w.look(s, other).Alive || !other.active(), "no standby is forced beside a writer that it reaches")
		s.took[r.SourceID] = s.attempt
	}
	if slices.Contains([]kv.StandbyPhase{kv.StandbyFollowing, kv.StandbyDraining, kv.StandbyAborting}, r.Phase) {
		w.clock++
		s.rev = kv.Revision(1000 * w.clock)
	}
	if r.Phase != kv.StandbyNone {
		r.WatchOther(time.Unix(int64(s.attempt), 0)) // the time tells the checks the attempt
	}
	r.Phase, w.overruled = kv.StandbyNone, true
	r.SettleActive(old, true)
	s.supplies, s.restored = "", false
	r.Version++
}
