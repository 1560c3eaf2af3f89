package maintenance

import (
	"testing"

	"github.com/settkv/sett/cluster"
)

func TestFullestVoterBoundsTheUndoWindow(t *testing.T) {
	voter := func(room int64, full bool) (s cluster.ServerStatus) {
		s.Voter, s.Answered, s.Room, s.DiskFull = true, true, room, full
		return s
	}
	replica, silent := voter(0, true), voter(0, false)
	replica.Voter, silent.Answered = false, false
	for _, c := range []struct {
		other cluster.ServerStatus
		want  uint64
	}{{voter(windowMargin+5, false), 5}, {voter(5, false), 0}, {voter(1<<40, true), 0}, {replica, 100}, {silent, 100}} {
		if got := windowRoom([]cluster.ServerStatus{voter(windowMargin+100, false), c.other}); got != c.want {
			t.Errorf("beside %+v, the budget is %d, want %d", c.other, got, c.want)
		}
	}
}
