//go:build linux

package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/settkv/sett/internal/wait"
)

// target is the nodes that a fault hits, and the source of its details.
type target struct {
	nodes []*node
	rng   *rand.Rand
}

// ending ends a fault. It returns the evidence of the fault's effect, or "" if the fault had none.
type ending func(context.Context) (evidence string, err error)

// injectors has the function that begins a fault of each kind.
var injectors = map[kind]func(*run, context.Context, target) (ending, error){
	kill: (*run).kill, stop: (*run).stop, pause: (*run).pause, away: (*run).stayAway,
	partition: (*run).partition, memory: (*run).limitMemory,
	powerCut: (*run).cutPower, fullDisk: (*run).fillDisk, ioError: (*run).failDisk, bitFlip: (*run).flipBit,
	membership: (*run).changeMembership, restore: (*run).beginRestore,
	linkCut: (*run).cutLink, latePackets: (*run).holdPackets, lateRequests: (*run).holdRequests,
	revert: (*run).revertDisk, clockJump: (*run).jumpClock, burst: (*run).burst, memberCalls: (*run).callMembers,
	bigPackets: (*run).dropBigPackets, oneWay: (*run).openOneWay,
}

// activeFault is a fault that has begun.
type activeFault struct {
	*fault
	nodes []*node
	end   ending
}

func (a activeFault) String() string {
	if len(a.nodes) == 0 {
		return a.kind.name
	}
	return a.kind.name + " of " + names(a.nodes)
}

// playRound injects the faults of one round under load, and checks the cluster afterwards.
func (r *run) playRound(ctx context.Context) error {
	if r.careless {
		return r.operator.playRound(ctx)
	}
	steps := planRound(r.seed, r.round, r.voters, r.faultsOf(r.mode))
	if err := r.deleteOldKeys(ctx); err != nil {
		return err
	}
	prefix := fmt.Sprint("round", r.round)
	r.restoring = nil
	if slices.ContainsFunc(steps, func(s step) bool { return s.fault.kind.replaces }) {
		if err := r.prepareRestore(ctx, prefix); err != nil {
			return err
		}
		// A restore discards acknowledged writes, so the responses to this load prove nothing.
		prefix = loosePrefix + prefix
	}
	order, err := r.awaitWhole(ctx)
	if err != nil {
		return err
	}
	r.demoted = nil
	r.say("round %d: %s leads", r.round, order[0].ID)
	if !r.model {
		r.load = r.startLoad(ctx, prefix)
	} else if r.load, err = r.startChecker(ctx); err != nil {
		return err
	}
	defer r.load.stop()
	wait.For(ctx, 500*time.Millisecond)
	if c := r.load.coordination; c != nil {
		if err := r.await(ctx, "responses of every kind", c.covered); err != nil {
			return err
		}
	}
	endOutage := r.disturbTarget(ctx)
	if err := errors.Join(r.playSteps(ctx, steps, order), endOutage()); err != nil {
		return errors.Join(r.violations(), err)
	}
	if _, err := r.awaitWhole(ctx); err != nil {
		return errors.Join(r.violations(), err)
	}
	switch {
	case r.model:
		err = r.checkModel(ctx)
	case r.restoring != nil:
		r.load.stop()
		r.oldLease = nil // a restore ends all leases
		r.accounts = nil
		err = r.checkRestore(ctx)
	default:
		err = r.checkLoad(ctx, r.load)
	}
	if err == nil {
		err = r.checkMirror(ctx, r.load.mirror)
	}
	if err == nil {
		err = r.checkTarget(ctx)
	}
	if err == nil {
		_, err = r.awaitWhole(ctx) // reading all keys may have made a node rebuild
	}
	if err == nil {
		err = r.violations()
	}
	for _, n := range r.nodes {
		n.destroyed = false
		n.excuse(false)
	}
	return err
}

func (r *run) playSteps(ctx context.Context, steps []step, order []*node) error {
	var active []activeFault
	for _, s := range steps {
		if s.begin {
			a, err := r.begin(ctx, s.fault, order)
			if err != nil {
				return err
			}
			active = append(active, a)
		} else {
			i := slices.IndexFunc(active, func(a activeFault) bool { return a.fault == s.fault })
			if err := r.end(ctx, active[i]); err != nil {
				return err
			}
			active = slices.Delete(active, i, i+1)
		}
		next := time.Now().Add(s.hold)
		if !s.hurried {
			if err := r.majorityServes(ctx); err != nil {
				return err
			}
		}
		wait.For(ctx, time.Until(next))
		if err := errors.Join(ctx.Err(), r.violations()); err != nil {
			return err
		}
	}
	for _, a := range active {
		if err := r.end(ctx, a); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) begin(ctx context.Context, f *fault, order []*node) (a activeFault, err error) {
	a.fault = f
	for _, v := range f.victims {
		n := order[v]
		a.nodes = append(a.nodes, n)
		if !f.kind.spares {
			n.destroyed = n.destroyed || f.kind.destructive
			n.faults++
		}
	}
	r.say("  %s begins", a)
	if a.end, err = injectors[f.kind](r, ctx, target{a.nodes, rand.New(rand.NewPCG(f.seed, 0))}); err != nil {
		err = fmt.Errorf("%s: %w", a, err)
	}
	return a, err
}

func (r *run) end(ctx context.Context, a activeFault) error {
	evidence, err := a.end(ctx)
	if err != nil {
		return fmt.Errorf("after the %s: %w", a, err)
	}
	for _, n := range a.nodes {
		if !a.kind.spares {
			n.faults--
		}
	}
	r.tally.injected[a.kind]++
	if evidence == "" {
		evidence = "no effect"
	} else {
		r.tally.effective[a.kind]++
	}
	r.say("  %s ends: %s", a, evidence)
	return nil
}

// violations returns the wrong responses so far, and the exits of nodes that no fault explains.
func (r *run) violations() error {
	var errs []error
	for _, n := range r.everyNode() {
		errs = append(errs, n.takeTrouble())
	}
	// A node ends itself if its disk hangs for 10 s, and a stalled machine looks the same.
	if err := errors.Join(errs...); err != nil && r.clock.read().stalled-r.stalledBefore > 8*time.Second {
		r.say("  ignored, because the machine stalled: %v", err)
		errs = nil
	}
	if r.restoring == nil && !r.careless {
		errs = append(errs, r.load.wrongResponses())
	}
	return errors.Join(errs...)
}

// checkLoad stops a load, and checks its responses and the content of all nodes.
func (r *run) checkLoad(ctx context.Context, l *load) error {
	if err := r.judge(l); err != nil {
		return err
	}
	got, err := r.listAll(ctx)
	if err != nil {
		return err
	}
	r.content, err = r.content.after(l, got)
	if l.coordination != nil {
		err = errors.Join(err, l.coordination.check(ctx, got))
	}
	return errors.Join(err, l.watcher.agrees(got, l.prefix))
}
