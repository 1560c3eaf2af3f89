package replica

import (
	"strings"
	"testing"
	"time"
)

func TestReadinessFollowsTheAttemptsToRead(t *testing.T) {
	const always = 10 * time.Minute
	for name, c := range map[string]struct {
		// each is repeated every second. Its indexes grow by commits and applies.
		each             trial
		commits, applies uint64
		readyFor         time.Duration
		cause            string
	}{
		"idle follower": {each: trial{indexed: true, served: true}, readyFor: always},
		"idle leader":   {each: trial{indexed: true, served: true, leads: true, stored: true}, readyFor: always},
		"leader with entries in flight": {
			each: trial{indexed: true, served: true, leads: true}, commits: 1, applies: 1, readyFor: always,
		},
		"no entries arrive":    {each: trial{indexed: true}, readyFor: servedWithin, cause: "MTU"},
		"no way to the leader": {commits: 1, applies: 1, readyFor: servedWithin, cause: "raft-addr of n1"},
		"slow follower": {
			each: trial{indexed: true}, commits: 2, applies: 1, readyFor: servedWithin, cause: "its disk and its CPU",
		},
		"overloaded leader": {each: trial{indexed: true, leads: true}, commits: 2, applies: 1, readyFor: always},
		"overloaded follower": {
			each: trial{indexed: true, heard: leaderBusy}, commits: 2, applies: 1, readyFor: always,
		},
		"no entries arrive from an overloaded leader": {
			each: trial{indexed: true, heard: leaderBusy}, readyFor: servedWithin, cause: "MTU",
		},
		"no way to a leader that was overloaded": {
			each: trial{heard: leaderBusy}, commits: 2, applies: 1, readyFor: servedWithin, cause: "raft-addr of n1",
		},
		"Apply hangs": {
			each:     trial{indexed: true, leads: true, stored: true, commit: 1},
			readyFor: laggingWatch + servedWithin, cause: "entry 0 of 1",
		},
		"stalled leader": {
			each: trial{indexed: true, served: true, leads: true}, readyFor: stalledAfter, cause: "can't commit",
		},
		"follower of a stalled leader": {
			each: trial{indexed: true, served: true, heard: leaderStalled}, cause: "can't commit",
		},
	} {
		start := time.Now()
		s, caughtUp := trials{}.with(trial{at: start, served: true}), start
		next, readyFor := c.each, time.Duration(0)
		for ; readyFor < always; readyFor += time.Second {
			next.at = start.Add(readyFor + time.Second)
			next.commit, next.applied = next.commit+c.commits, next.applied+c.applies
			if next.served {
				caughtUp = next.at
			}
			s = s.with(next)
			if !s.serves(caughtUp, next.at) {
				break
			}
		}
		if cause := s.cause("n1"); readyFor != c.readyFor || !strings.Contains(cause, c.cause) {
			t.Errorf("%s: ready for %v, and then %q; want %v and %q", name, readyFor, cause, c.readyFor, c.cause)
		}
		at := next.at.Add(time.Second)
		if !s.with(trial{at: at, indexed: true, served: true, leads: next.leads, stored: true}).serves(at, at) {
			t.Errorf("%s: not ready after a successful read", name)
		}
	}
}

func TestElectionAloneEndsNoStall(t *testing.T) {
	now := time.Now()
	s := trials{}.with(trial{at: now, indexed: true, served: true, heard: leaderStalled}).with(trial{at: now})
	if s.serves(now, now) {
		t.Error("the node is ready, although nothing was committed since the stall")
	}
}
