package maintenance

import (
	"testing"
	"time"

	"github.com/settkv/sett/fsm"
)

// TestLeaderThatKnowsTheTimeAsksNobody: a voter that has just died or hangs does not delay the next leader. These jobs
// can't ask any, so they would panic.
func TestLeaderThatKnowsTheTimeAsksNobody(t *testing.T) {
	j := &Jobs{cfg: Config{FSM: new(fsm.FSM)}}
	j.cfg.FSM.ObserveLeaderTime(uint64(time.Now().UnixMilli()), time.Now())
	if cmd, err := j.LeaderCommand(t.Context()); err != nil || len(cmd) == 0 {
		t.Errorf("%x, %v", cmd, err)
	}
}
