package pair

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/kv"
)

var errSilent = errors.New("no response")

// site is a simulated cluster. Its address stays when it is emptied, and its id does not.
type site struct {
	address, id string
	kind        kv.SourceKind
	down        bool
	// old is set for a source of Sett that stores no standbys.
	old bool
	rec Record
	rev kv.Revision
	// data names the last write, and is 0 in an empty cluster.
	data      int
	promotion Promotion
	// alarm is the fence of an etcd.
	alarm Fence

	// Only the checks use the other fields. attempt counts the site's switches. took has the attempt in which it took
	// the writes of a cluster, and lifted the attempt of a cluster whose fence its operator has lifted.
	attempt, fencedIn int
	took, lifted      map[string]int
	// vouched is set once the operator has told the site to forget the others, or that it is the only writer.
	vouched bool
	// planned is set if the site has last taken the writes by a planned switch from Sett, or has lifted a fence since.
	planned bool
	// restored is set while the site takes writes since a restore of a standby's backup.
	restored bool
}

func (s *site) way() kv.StandbySource {
	return kv.StandbySource{Kind: s.kind, Endpoints: []string{s.address}}
}

// active is the probe of another cluster for a writer.
func (s *site) active() bool {
	return s.rec.Phase == kv.StandbyNone && s.data != 0 && s.alarm == Fence{}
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
	s.rec.NoteRestore()
	s.restored, w.overruled = true, true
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
	}
	next.Settle(s.rec, time.Unix(int64(s.attempt), 0))
	next.Version++
	s.rec = next
	s.restored = s.restored && next.Phase == kv.StandbyNone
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
		next, err := to.rec.Obey(to.rev, o)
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
		if w.look(s, source).ID == r.SourceID && source.rev >= s.rev {
			s.rev, s.data = source.rev, source.data
			s.rec.Recopy = false
			w.meet(s, source)
		}
	case kv.StandbyDraining:
		err = order(kv.SwitchDrain, 0)
		if err == nil {
			s.rev, s.data = source.rev, source.data
			w.meet(s, source)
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
			w.change(s, func(r *Record) { r.Phase = kv.StandbyNone })
			s.planned = !isEtcd
			if isEtcd {
				s.took[source.id] = s.attempt
			}
		}
	}
	if errors.Is(err, ErrUnfenced) {
		w.change(s, func(next *Record) { next.Fail(r, "unfenced") })
	}
}

// meet lets a standby learn its siblings, and the addresses of its source's source.
func (w *world) meet(s, source *site) {
	if source.kind == kv.SourceEtcd {
		return
	}
	if next := source.rec; !source.old && next.Enroll(Sibling{ID: s.id, Endpoints: []string{s.address}}) {
		w.change(source, func(r *Record) { *r = next })
	}
	var members []string
	if r := source.rec; r.Phase != kv.StandbyNone && r.Source.Kind == kv.SourceSett {
		for _, address := range r.Way().Endpoints {
			known := slices.Contains(s.rec.Members, address)
			if address != s.address && address != source.address && (known || w.look(s, w.of(address)).ID == r.SourceID) {
				members = append(members, address)
			}
		}
	}
	s.rec.Members = members
	if !source.old {
		s.rec.Meet(s.id, source.rec.FamilyFor(s.id))
	}
}

// rival returns a sibling that s sees taking writes, or nil.
func (w *world) rival(s *site) *site {
	for _, rival := range s.rec.Rivals(Sibling{ID: s.id, Endpoints: []string{s.address}}) {
		if other := w.at(rival.Source); w.look(s, other).ID == rival.ID && other.active() {
			return other
		}
	}
	return nil
}

// replaced returns the standbys of s at whose addresses it sees a writer.
func (w *world) replaced(s *site) []Watch {
	return slices.DeleteFunc(s.rec.StandbyPlaces(), func(place Watch) bool {
		other := w.at(place.Source)
		return !other.active() || !Means(Sibling{ID: s.id}.ProbeForOthers().Header(), w.look(s, other).ID, other.address)
	})
}

// mayForce is the check before a forced switch.
func (w *world) mayForce(s *site) bool {
	blocks := func(address string) bool { return !s.rec.MayForce(s.id, w.look(s, w.of(address))) }
	if s.rec.Phase == kv.StandbyNone || slices.ContainsFunc(s.rec.Way().Endpoints, blocks) {
		return false
	}
	rival := w.rival(s)
	if rival != nil {
		w.note(s, "refuses to be forced beside a sibling", rival.id)
	}
	return rival == nil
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
				fence := Fence{Standby: s.id, Number: watch.Fence, Back: new(s.way())}
				o := Order{Source: watch.ID, Step: kv.SwitchDrain, Fence: fence, Superseded: true}
				w.order(s, old, int(watch.Since.Unix()), o)
			}
			if now := s.rec.Judge(s.id, watch, w.look(s, old)); now > worst {
				worst, at = now, old
			}
		}
		if worst == Rejoined {
			w.change(s, func(r *Record) { r.EndWatch(watch.ID) })
		} else {
			report(worst, at)
		}
	}
	if rival := w.rival(s); rival != nil && s.rec.Phase == kv.StandbyNone {
		report(SiblingWrites, rival)
	}
	for _, place := range w.replaced(s) {
		report(StandbyWrites, w.at(place.Source))
	}
	if s.rec.Restored {
		report(Restored, s)
	}
	if s.rec.Unconfirmed {
		report(Unconfirmed, s)
	}
	if s.rec.Switching() || s.rec.Phase == kv.StandbyAborting {
		return Unfinished, w.at(s.rec.Source)
	}
	return status, about
}

// run runs a command at the site s, and reports whether it was accepted. other is the source for follow.
func (w *world) run(command string, s, other *site) (ok bool) {
	if s.down || s.kind == kv.SourceEtcd {
		return false
	}
	switch r := s.rec; command {
	case "follow --discard":
		ok = w.follow(s, other)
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
		for _, place := range w.replaced(s) {
			w.change(s, func(r *Record) { r.DropStandby(place.ID) })
		}
		clear(s.took)
		ok, s.vouched = true, true
	case "confirm":
		w.change(s, func(r *Record) { ok = r.Confirm() == nil })
		s.vouched = s.vouched || ok
	}
	if ok {
		w.note(s, command, "")
	}
	return ok
}

func (w *world) follow(s, source *site) bool {
	sight, way := w.look(s, source), source.way()
	switch {
	case !sight.Alive || source.data == 0 || s == source:
		return false
	case s.data == 0 || s.rec.IsStandby():
		next, role := s.rec, Role{Phase: sight.Phase, SourceID: sight.Partner}
		head := Head{ClusterID: sight.ID, Revision: sight.Revision, Role: role}
		q := FollowRequest{Self: s.id, Own: s.rev, Level: feature.Highest, Source: way, Discard: true, Head: head}
		if s.rec.SourceID == sight.ID || next.Follow(q) != nil {
			return false
		}
		if s.rec.IsStandby() {
			w.note(s, "moves", sight.ID)
		}
		next.Copied = true
		w.change(s, func(r *Record) { *r = next })
		w.work(s)
		return true
	}
	way.Discard = true
	for next := s.rec; source.kind == kv.SourceSett && next.Rejoin(s.id, s.rev, way, sight) == nil; next = s.rec {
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
	if r.Recopy || w.order(s, w.at(r.Source), 0, Order{Source: r.SourceID, Step: kv.SwitchCheck, Fence: fence}) != nil {
		return false
	}
	s.attempt++
	w.change(s, func(next *Record) { next.Begin(r, fence) })
	return true
}

func (w *world) force(s *site) {
	r := &s.rec
	switch r.Phase {
	case kv.StandbyFenced:
		s.lifted[r.SourceID] = s.fencedIn
	case kv.StandbyFollowing:
		s.attempt++
	}
	if r.IsStandby() {
		other := w.at(r.Source)
		w.want(!w.look(s, other).Alive || !other.active(), "no standby is forced beside a writer that it reaches")
		s.took[r.SourceID], s.planned = s.attempt, false
	}
	if slices.Contains([]kv.StandbyPhase{kv.StandbyFollowing, kv.StandbyDraining, kv.StandbyAborting}, r.Phase) {
		w.clock++
		s.rev = kv.Revision(1000 * w.clock)
	}
	r.NoteForce(time.Unix(int64(s.attempt), 0)) // the time tells the checks the attempt
	r.Phase, w.overruled = kv.StandbyNone, true
	r.Version++
}
