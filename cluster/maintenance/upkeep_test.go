package maintenance

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/testfsm"
)

func TestScrubFollowsAMerge(t *testing.T) {
	began := time.Now()
	pass := scrubPass{began: began, ended: began.Add(time.Second), merges: 3}
	for _, c := range []struct {
		after  time.Duration
		merges uint64
		want   bool
	}{
		{time.Minute, 3, false},
		{time.Hour, 3, true},
		{time.Minute, 4, true},
		{2 * time.Second, 4, false},
	} {
		if got := pass.due(began.Add(c.after), time.Hour, c.merges); got != c.want {
			t.Errorf("after %v and %d merges: due is %v", c.after, c.merges, got)
		}
	}
}

func (retaining) DiskFull() bool { return false }

// eachStep is a context that calls do before each step of a trim.
type eachStep struct {
	context.Context
	do func()
}

func (c eachStep) Err() error {
	c.do()
	return c.Context.Err()
}

// Work takes no time on the simulated clock, so all steps of fsm.Trim would run at the same instant.
func TestBackgroundTrimIsGradual(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := testfsm.New(t)
		var puts []kv.Op
		for i := range 600 {
			puts = append(puts, testfsm.Put(strconv.Itoa(i), "v"))
		}
		for range 5 {
			m.Write(puts...)
		}
		m.MustApply(0, fsm.EncodeCompact(m.Info().Revision))
		oneTrim, cancel := context.WithTimeout(t.Context(), wait.UntilTick(trimPeriod)+trimPeriod/2)
		defer cancel()
		instants := map[int64]bool{}
		life := eachStep{oneTrim, func() {
			instants[time.Now().UnixNano()] = true
			m.Write(testfsm.Put("client", "v"))
		}}

		(&Jobs{cfg: Config{FSM: m.FSM}, store: retaining{}, life: life}).trim()

		if len(instants) < 3 {
			t.Errorf("the steps ran at %d instants, want at least 3", len(instants))
		}
	})
}
