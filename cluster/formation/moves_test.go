package formation

import (
	"fmt"
	"testing"
	"time"

	"github.com/settkv/sett/test/long"
)

// move restarts a node with its disk at another address of its home. Gossip and proposals still have the former one.
func (s *sim) move(n *simNode) {
	n.self.RaftAddr += "'"
	s.start(n)
}

// copyDisk starts a copy of a node's disk away from its home. As in the package node, it waits if the disk names a
// cluster, and is a new server otherwise. Its original is cut off, and somebody runs sett init at the copy.
func (s *sim) copyDisk(original *simNode) {
	var state State
	state.cur.Store(original.disk.d)
	if state.Named() || len(s.ids)+1 == 2*original.expect { // twice as many nodes may form two clusters
		return
	}
	self := original.self
	self.ID, self.RaftAddr = fmt.Sprint("copy-", len(s.ids)), fmt.Sprint("r", len(s.ids))
	n := &simNode{self: self, expect: original.expect, disk: &simDisk{d: original.disk.d.clone()}, copied: true}
	s.nodes[self.ID], s.ids = n, append(s.ids, self.ID)
	s.start(n)
	s.gossip(n)
	s.side[original.self.ID] = -1
	_, err := n.machine.order(s.now, s.view(n, 0), 1)
	s.after(n, nil, err)
	s.calm(time.Millisecond)
	s.exchange(s.rng.IntN(16))
}

// Invariant (one formation): nodes that move, and copies with the name and the join of a node, form at most one
// cluster, with bootstrap-expect or without. sim.bootstrap checks that. All its founders start it.
func TestMovesAndCopiesFormOneCluster(t *testing.T) {
	const runs = 400
	base, withCopy := long.Seed(t), 0
	for i := range uint64(runs) {
		s := newOrderedSim(t, base+i)
		if i%3 == 0 {
			s = newSim(t, base+i)
		}
		for range 4 {
			s.copyDisk(s.nodes[s.ids[s.rng.IntN(len(s.ids))]])
			s.orderDuringFaults()
			s.move(s.nodes[s.ids[s.rng.IntN(len(s.ids))]])
		}
		s.interrupt(s.ids...)
		s.settle()
		for _, founders := range s.formed {
			for _, f := range founders {
				if s.nodes[f.ID].started == "" {
					t.Fatalf("seed %d: the founder %s has not started %v", s.seed, f.ID, s.formed)
				}
				if s.nodes[f.ID].copied {
					withCopy++
				}
			}
		}
	}
	t.Logf("seeds %d to %d: %d copies were founders", base, base+runs-1, withCopy)
	if withCopy < runs/40 {
		t.Errorf("%d copies were founders in %d runs: the simulation tries too little", withCopy, runs)
	}
}
