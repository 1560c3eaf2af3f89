//go:build linux

package soak

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/kv"
)

// A run of fullRun or more must have fullTrips round trips, and every blow.
const fullRun, fullTrips = 45 * time.Minute, 20

// moment is a point in a switch. It lasts while the link holds a message.
type moment struct {
	name  string
	phase kv.StandbyPhase // of the standby
	held  message
}

func order(step kv.SwitchStep) message   { return message{role.FencePath, step, false} }
func receipt(step kv.SwitchStep) message { return message{role.FencePath, step, true} }

var (
	drained = moment{"drained", kv.StandbyDrained, message{switchPath, kv.SwitchPromote, false}}
	// anyMoment follows its message by a random time, in which the switch goes on.
	anyMoment = moment{"at random", kv.StandbyDraining, order(kv.SwitchDrain)}

	// abortable has the moments at which an abort begins. At the last one it is too late.
	abortable = []moment{
		{"draining, before the fence", kv.StandbyDraining, order(kv.SwitchDrain)},
		{"draining, source fenced", kv.StandbyDraining, receipt(kv.SwitchDrain)},
		drained,
		{"promoting, source fenced", kv.StandbyPromoting, order(kv.SwitchPromote)},
		{"promoting, source retired", kv.StandbyPromoting, receipt(kv.SwitchPromote)},
	}
	moments = slices.Concat(
		[]moment{{"following, in the check", kv.StandbyFollowing, order(kv.SwitchCheck)}},
		abortable,
		[]moment{
			{"aborting, source not asked", kv.StandbyAborting, order(kv.SwitchAbort)},
			{"aborting, source asked", kv.StandbyAborting, receipt(kv.SwitchAbort)},
			anyMoment,
		})
)

// victim names the processes that get SIGKILL.
type victim string

const (
	theCommand      victim = "command"
	sourceLeader    victim = "source leader"
	sourceFollower  victim = "source follower"
	standbyLeader   victim = "standby leader"
	standbyFollower victim = "standby follower"
	everything      victim = "everything"
)

var victims = []victim{theCommand, sourceLeader, sourceFollower, standbyLeader, standbyFollower, everything}

// blow is a kill during a switch.
type blow struct {
	moment
	victim victim
}

func allBlows() (all []blow) {
	for _, m := range moments {
		for _, v := range victims {
			all = append(all, blow{m, v})
		}
	}
	return all
}

// score counts the ends of the attempts to switch, and the kills that hit their moments.
type score struct {
	switches, aborts int
	hits             map[blow]int
}

// rarest returns the blows with the fewest hits.
func (s score) rarest() []blow {
	all := allBlows()
	least := s.hits[slices.MinFunc(all, func(a, b blow) int { return s.hits[a] - s.hits[b] })]
	return slices.DeleteFunc(all, func(b blow) bool { return s.hits[b] > least })
}

// enough returns an error if a run of the duration d has done too little.
func (s score) enough(d time.Duration) error {
	switch b := s.rarest()[0]; {
	case len(s.hits) == 0:
		return errors.New("no kill has hit a switch")
	case d < fullRun:
	case s.switches/2 < fullTrips:
		return fmt.Errorf("the pair has made %d round trips, want %d", s.switches/2, fullTrips)
	case s.hits[b] == 0:
		return fmt.Errorf("the kill %q has never hit the phase %q", b.victim, b.name)
	}
	return nil
}

// print writes the table of kills and the figures of the checks.
func (p *sites) print(w io.Writer) {
	fmt.Fprintf(w, "\n%-26s", "kills during a switch")
	for _, v := range victims {
		fmt.Fprint(w, "  ", v)
	}
	for _, m := range moments {
		fmt.Fprintf(w, "\n%-26s", m.name)
		for _, v := range victims {
			fmt.Fprintf(w, "  %*d", len(v), p.score.hits[blow{m, v}])
		}
	}
	fmt.Fprintf(w, "\n\npair: %d round trips over a link of %v, %d aborts, %d requests for a whole copy\n",
		p.score.switches/2, 2*linkDelay, p.score.aborts, p.link.copies.Load())
	for _, f := range slices.Sorted(maps.Keys(p.tally.figures)) {
		fmt.Fprintf(w, "%9d %s\n", p.tally.figures[f], f)
	}
	p.tally.printHistories(w)
}
