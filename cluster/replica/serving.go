package replica

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

// Heartbeats don't show that a node works: a link with a wrong MTU carries them, and no entries. So keepFresh tries a
// linearizable read every second, and readiness follows the results. The attempts write nothing.
//
// Two cases need the leader's state, which comes with each read index. If a delete of millions of keys takes 40 s to
// apply, reads wait on all nodes. Taking all of them out of a balancer would help nobody, so a node that is busy stays
// ready while its leader is busy too. And if no majority receives entries, reads succeed and all writes fail. That is a
// lost quorum, so no node is ready.
//
// Invariant (ready means serving): a node is ready only if it has served a linearizable read within servedWithin, or
// shares a backlog with its leader.
const (
	// trialTimeout bounds one attempt to read.
	trialTimeout = 5 * time.Second
	// servedWithin covers two attempts that succeed at the last moment, and the pause between them.
	servedWithin = 15 * time.Second
	// stalledAfter is how long a leader may be unable to commit before all nodes report it.
	stalledAfter = 10 * time.Second
)

// leaderState says how the leader's own work goes. The numbers are part of the protocol.
type leaderState uint64

const (
	leaderWorks   leaderState = 0 // also a leader whose version does not say
	leaderBusy    leaderState = 1 // it applies its committed entries too late for its own reads
	leaderStalled leaderState = 2 // it can't commit
)

// trial is the result of one attempt to read.
type trial struct {
	at time.Time
	// indexed is set if the node got a read index, and served if it has also applied that index in time.
	indexed, served bool
	commit, applied uint64
	// leads is set on the leader, and stored if a majority of the voters has its whole log.
	leads, stored bool
	// heard is the state that came with a follower's newest read index.
	heard leaderState
}

// trials sums up a node's attempts so far.
type trials struct {
	last   trial
	leader leaderState
	// appliedAt is when the node had last applied an entry, or had none to apply.
	appliedAt time.Time
	// stuckSince is the first of the attempts in a row at which this leader could not commit, or zero.
	stuckSince time.Time
	// excusedAt is when the node last shared a backlog with its leader.
	excusedAt time.Time
}

// with returns the sum after one more attempt.
func (s trials) with(t trial) trials {
	busy := !t.served && t.applied < t.commit
	if !busy || t.applied != s.last.applied {
		s.appliedAt = t.at
	}
	busy = busy && t.at.Sub(s.appliedAt) <= laggingWatch // after that, Apply hangs
	stuck := t.leads && !t.stored && t.commit == s.last.commit
	if !stuck {
		s.stuckSince = time.Time{}
	} else if s.stuckSince.IsZero() {
		s.stuckSince = t.at
	}
	switch {
	case stuck && t.at.Sub(s.stuckSince) >= stalledAfter:
		s.leader = leaderStalled
	case t.leads && busy:
		s.leader = leaderBusy
	case !t.leads && t.indexed:
		s.leader = t.heard
	case s.leader == leaderStalled && !t.served && t.commit == s.last.commit: // an election alone ends no stall
	default:
		s.leader = leaderWorks
	}
	if busy && s.leader == leaderBusy {
		s.excusedAt = t.at
	}
	s.last = t
	return s
}

// serves reports whether a node is ready whose data was last known to be current at the time caughtUp.
func (s trials) serves(caughtUp, now time.Time) bool {
	return s.leader != leaderStalled && min(now.Sub(caughtUp), now.Sub(s.excusedAt)) <= servedWithin
}

// cause returns why the last attempt has failed, and the remedy.
func (s trials) cause(leader string) string {
	switch t := s.last; {
	case s.leader == leaderStalled:
		return cantCommit(leader)
	case t.at.IsZero() || t.served: // the process has just started or resumed
		return "wait, or check that it reaches the leader"
	case !t.indexed && !t.leads:
		return "it hears the leader " + leader + ", but gets no response to its own requests; " +
			"check that " + leader + " is ready, and the firewall and the MTU on the way to the raft-addr of " + leader
	case t.applied < t.commit:
		return fmt.Sprintf("it has applied the log up to entry %d of %d; wait, or check its disk and its CPU",
			t.applied, t.commit)
	case t.leads:
		return "it leads, but no majority of the voters has confirmed that in time; check their network and their disks"
	}
	return "it hears the leader " + leader + ", but the entries of the log arrive late or not at all; " +
		"check its disk, and the speed and the MTU of the network between the two"
}

// trialLog publishes the trials. Only keepFresh adds to them.
type trialLog struct {
	sum   atomic.Pointer[trials]
	heard atomic.Uint64 // see trial.heard
	// quorum runs the attempts that probes ask for. They don't count for readiness.
	quorum sharedCheck
}

func (l *trialLog) load() trials {
	if s := l.sum.Load(); s != nil {
		return *s
	}
	return trials{}
}

// noteTrial records an attempt to read that began at the given time, and ended with err.
func (r *Replica) noteTrial(began time.Time, err error) {
	t := trial{
		at: time.Now(), indexed: time.Duration(r.confirmed.Load()) >= began.Sub(r.started), served: err == nil,
		commit: r.consensus.CommitIndex(), applied: r.fsm.Info().Applied,
		leads: r.consensus.IsLeader(), heard: leaderState(r.trials.heard.Load()),
	}
	t.stored = t.leads && r.majorityHas(r.consensus.LastIndex(), began.Add(-freshPeriod))
	r.trials.sum.Store(new(r.trials.load().with(t)))
}

// ownState returns the state that this leader sends with a read index.
func (r *Replica) ownState() leaderState {
	if s := r.trials.sum.Load(); s != nil && s.last.leads {
		return s.leader
	}
	return leaderWorks
}

// servingCheck returns a failed check if this node has a leader and has caught up once, but does not serve. It returns
// none otherwise, because other checks name those causes.
func (r *Replica) servingCheck() []kv.Check {
	leader, known := r.Leader()
	s, caughtUp := r.trials.load(), r.caughtUp.Load()
	if !known || caughtUp == nil || s.serves(*caughtUp, time.Now()) {
		return nil
	}
	if s.leader == leaderStalled {
		return []kv.Check{health.Stalled.Of(r.whyBehind(leader.ID))}
	}
	return []kv.Check{health.ServesNoRead.Of(servedWithin.String(), r.whyBehind(leader.ID))}
}

// whyBehind returns a clause that says why this node has not caught up with its leader, and what to do.
func (r *Replica) whyBehind(leader string) string {
	if i := r.cluster.Installing(); i != nil {
		return fmt.Sprintf("it has received %d%% of a snapshot of %d MiB; wait, because a restart begins the transfer again",
			100*i.ReceivedBytes/max(i.TotalBytes, 1), i.TotalBytes>>20+1)
	}
	return r.trials.load().cause(leader)
}
