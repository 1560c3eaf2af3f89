//go:build linux

package soak

import (
	"math/rand/v2"
	"slices"
	"time"
)

// maxActive is the number of faults that may be active at the same time.
const maxActive = 2

// kind is a kind of fault.
type kind struct {
	name string
	// weight is the relative frequency in plans.
	weight int
	// wide faults may hit several nodes at once.
	wide bool
	// destructive faults may cost their victim its data or its vote. If the victim is spared, they do that to the spare node.
	destructive bool
	// replaces is set for a fault that replaces the data of the whole cluster. Its victim is only the node that is asked.
	replaces bool
	// spares is set if the victim still counts as healthy.
	spares bool
	// opens is set for a fault that needs a whole cluster. It is the first of its round, and runs alone.
	opens bool
}

func (k kind) String() string { return k.name }

// lasts reports whether a fault stays active until all other faults have ended and the majority has served.
func (k kind) lasts() bool { return k.destructive || k.replaces || k == clockJump }

// excludes reports whether no fault of the other kind may begin while one of this kind is active.
func (k kind) excludes(other kind) bool {
	return k.destructive && other.destructive || k == other && (k.lasts() || k == lateRequests)
}

var (
	kill       = kind{name: "kill", weight: 4, wide: true}
	stop       = kind{name: "stop", weight: 2, wide: true}
	pause      = kind{name: "pause", weight: 3, wide: true}
	partition  = kind{name: "partition", weight: 4}
	powerCut   = kind{name: "power-cut", weight: 4, wide: true}
	fullDisk   = kind{name: "full-disk", weight: 2}
	memory     = kind{name: "memory-limit", weight: 2}
	bitFlip    = kind{name: "bit-flip", weight: 5, destructive: true}
	ioError    = kind{name: "io-error", weight: 2, destructive: true}
	membership = kind{name: "membership", weight: 3, destructive: true}
	away       = kind{name: "away", weight: 4, destructive: true}
	restore    = kind{name: "restore", weight: 1, replaces: true, spares: true}

	linkCut      = kind{name: "link-cut", weight: 4, spares: true}
	latePackets  = kind{name: "late-packets", weight: 5}
	lateRequests = kind{name: "late-requests", weight: 3, spares: true}
	clockJump    = kind{name: "clock-jump", weight: 3, spares: true}
	revert       = kind{name: "revert", weight: 6, opens: true}
	burst        = kind{name: "burst", weight: 5, spares: true, opens: true}
	memberCalls  = kind{name: "member-calls", weight: 5, destructive: true, spares: true}
	bigPackets   = kind{name: "big-packets", weight: 7, spares: true, opens: true}
	oneWay       = kind{name: "one-way", weight: 4, spares: true, opens: true}

	kinds = []kind{
		kill, stop, pause, partition, powerCut, fullDisk, memory, bitFlip, ioError, membership, away, restore,
		linkCut, latePackets, lateRequests, clockJump, revert, burst, memberCalls, bigPackets, oneWay,
	}

	// The mistakes of the careless operator. Each has a round of its own.
	wrongRestore  = kind{name: "wrong-restore"}
	lostFile      = kind{name: "lost-file"}
	foreignFile   = kind{name: "foreign-file"}
	otherSettings = kind{name: "other-settings"}
	wrongClocks   = kind{name: "wrong-clocks"}
	totalLoss     = kind{name: "total-loss"}

	carelessKinds = []kind{wrongRestore, lostFile, foreignFile, otherSettings, wrongClocks, totalLoss}
	allKinds      = slices.Concat(kinds, carelessKinds)
)

// fault is one planned fault.
type fault struct {
	kind kind
	// victims are positions in the order of the nodes at the start of the round. Position 0 is the leader.
	victims []int
	// seed decides the details.
	seed uint64
}

// step begins or ends a fault.
type step struct {
	fault *fault
	begin bool
	// hold is the least time until the next step.
	hold time.Duration
	// hurried means that the next step doesn't wait until the majority serves. It then hits an election or a recovery.
	hurried bool
}

// planRound returns the steps of one round. Faults that last have no step that ends them.
func planRound(seed uint64, round, voters int, enabled []kind) []step {
	rng := rand.New(rand.NewPCG(seed, uint64(round)))
	var steps []step
	var active []*fault
	add := func(f *fault, begin bool) {
		s := step{fault: f, begin: begin, hurried: rng.IntN(4) == 0}
		switch {
		case s.hurried:
			s.hold = between(rng, 100*time.Millisecond, 600*time.Millisecond)
		case begin && f.kind == pause && rng.IntN(12) == 0:
			s.hold = 11 * time.Second // longer than a node waits for its disk
		case begin && !f.kind.opens:
			s.hold = between(rng, time.Second, 2500*time.Millisecond)
		}
		steps = append(steps, s)
	}
	endOne := func() bool {
		for _, i := range rng.Perm(len(active)) {
			if f := active[i]; !f.kind.lasts() {
				active = slices.Delete(active, i, i+1)
				add(f, false)
				return true
			}
		}
		return false
	}
	for range 2 + rng.IntN(3) {
		if len(active) == maxActive || rng.IntN(4) == 0 {
			endOne()
		}
		if f := drawFault(rng, voters, enabled, active); f != nil {
			active = append(active, f)
			add(f, true)
			if f.kind.opens {
				endOne()
			}
		}
		enabled = slices.DeleteFunc(slices.Clone(enabled), func(k kind) bool { return k.opens })
	}
	for endOne() {
	}
	steps[len(steps)-1].hurried = false
	return steps
}

// drawFault returns a fault that may begin beside the active ones, or nil if there is none.
func drawFault(rng *rand.Rand, voters int, enabled []kind, active []*fault) *fault {
	var urn []kind
	for _, k := range enabled {
		if !slices.ContainsFunc(active, func(f *fault) bool { return f.kind.excludes(k) }) {
			urn = append(urn, slices.Repeat([]kind{k}, k.weight)...)
		}
	}
	if len(urn) == 0 || len(active) == maxActive {
		return nil
	}
	f := &fault{kind: urn[rng.IntN(len(urn))], victims: rng.Perm(voters), seed: rng.Uint64()}
	if f.kind == lateRequests { // it hits clients
		f.victims = nil
		return f
	}
	if f.kind.wide && rng.IntN(3) == 0 {
		f.victims = f.victims[:2+rng.IntN(voters-1)]
		return f
	}
	// Two faults of single nodes hit different nodes, because one would hide the other.
	f.victims = slices.DeleteFunc(f.victims, func(v int) bool {
		hits := func(a *fault) bool { return !a.kind.spares && slices.Equal(a.victims, []int{v}) }
		return slices.ContainsFunc(active, hits)
	})[:1]
	return f
}

func between(rng *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(rng.Int64N(int64(most-least)))
}

func oneOf[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }
