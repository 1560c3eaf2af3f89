//go:build linux

package soak

import (
	"testing"
	"time"

	"github.com/settkv/sett/test/check"
)

func TestRefereeAllowsOneHandover(t *testing.T) {
	a, b := &site{run: &run{}}, &site{run: &run{}}
	var r referee
	rejects := func(s *site, what string) {
		t.Helper()
		if r.send(s)() == nil {
			t.Errorf("the referee allows a write %s", what)
		}
	}
	r.settle(b)
	rejects(b, "at the standby")
	early, slow := r.send(b), r.send(a)
	r.expect(a, b)
	check.Must(t, r.send(a)())
	check.Must(t, early())
	check.Must(t, r.send(b)())
	check.Must(t, slow())
	rejects(a, "at the source after one at its successor")
	r.settle(b)
	rejects(a, "after an abort that has discarded one at the standby")
}

func TestFullRunNeedsAllTripsAndBlows(t *testing.T) {
	s := score{switches: 2 * fullTrips, hits: map[blow]int{}}
	for range allBlows() {
		if s.enough(fullRun) == nil {
			t.Fatalf("%d kinds of blow are enough", len(s.hits))
		}
		s.hits[s.rarest()[0]]++
		check.Must(t, s.enough(time.Minute))
	}
	check.Must(t, s.enough(fullRun))
	s.switches--
	if s.enough(fullRun) == nil {
		t.Errorf("%d switches are enough", s.switches)
	}
}
