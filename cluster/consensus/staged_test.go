package consensus

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/kv"
)

func TestStagedCommandsHaveHonestOutcomes(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, nil)
		l := tc.put("first")
		if tc.followers(l)[0].c.Stage([]byte("x")) != nil || l.c.Stage(make([]byte, maxBatchBytes)) != nil {
			t.Error("a follower has staged a command, or the leader one that needs chunks")
		}
		release := l.fsm.holdApply()
		propose := func(cmd string) *Staged {
			s := l.c.Stage([]byte(cmd))
			s.Propose()
			synctest.Wait()
			return s
		}
		patient, late, queued := propose("patient"), propose("late"), propose("queued") // two entries fill the window
		ctx := tc.ctx(time.Millisecond)
		if res := patient.Await(ctx); res != nil {
			t.Errorf("a command that was not applied has the result %v", res)
		}
		for s, want := range map[*Staged]kv.Outcome{late: kv.OutcomeUnknown, queued: kv.OutcomeNotApplied} {
			if _, _, err := s.Result(ctx); err == nil || kv.AsError(err).Outcome != want {
				t.Errorf("%v, want the outcome %s", err, want)
			}
		}
		release()
		awaited := patient.Await(context.Background())
		if res, _, err := patient.Result(ctx); err != nil || res == nil || awaited == nil {
			t.Errorf("after an Await that timed out: %v, %v, %v", awaited, res, err)
		}
		tc.put("last")
		if applied := l.fsm.applied(); !slices.Contains(applied, "late") || slices.Contains(applied, "queued") || l.c.queue.inflight.Load() != 0 {
			t.Errorf("applied %q, with %d bytes in flight", applied, l.c.queue.inflight.Load())
		}
	})
}
