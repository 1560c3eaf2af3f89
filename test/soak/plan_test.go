//go:build linux

package soak

import (
	"reflect"
	"slices"
	"testing"

	"github.com/settkv/sett/test/check"
)

func TestPlansNeverDestroyAMajority(t *testing.T) {
	pairs := map[[2]kind]bool{}
	for round := range 5000 {
		var active []*fault
		destroyed := 0
		m := modes[round%len(modes)]
		steps := planRound(1, round, m.voters, kinds)
		for _, s := range steps {
			if !s.begin {
				active = slices.DeleteFunc(active, func(f *fault) bool { return f == s.fault })
				continue
			}
			if s.fault.kind.opens && s != steps[0] {
				t.Fatalf("seed 1, round %d: %s follows another fault", round, s.fault.kind)
			}
			for _, f := range active {
				pairs[[2]kind{f.kind, s.fault.kind}] = true
			}
			if s.fault.kind.destructive {
				destroyed += len(s.fault.victims)
			}
			if active = append(active, s.fault); len(active) > maxActive || destroyed > 1 {
				t.Fatalf("seed 1, round %d: %d faults are active, and %d nodes may have lost data", round, len(active), destroyed)
			}
		}
		if slices.ContainsFunc(active, func(f *fault) bool { return !f.kind.lasts() }) || steps[len(steps)-1].hurried {
			t.Fatalf("seed 1, round %d: the round does not end with a check of the majority after all short faults", round)
		}
	}
	for _, first := range kinds {
		for _, second := range kinds {
			twice := first == second && slices.Contains([]kind{restore, clockJump, lateRequests}, first)
			want := !(first.destructive && second.destructive) && !twice && !first.opens && !second.opens
			if got := pairs[[2]kind{first, second}]; got != want {
				t.Errorf("%s began during %s: %v, want %v", second.name, first.name, got, want)
			}
		}
	}
}

func TestEveryKindCanBePlannedAloneAndInjected(t *testing.T) {
	for _, k := range kinds {
		if injectors[k] == nil {
			t.Errorf("%s has no injector", k.name)
		}
		for round := range 100 {
			if steps := planRound(1, round, minVoters, []kind{k}); steps[0].fault.kind != k {
				t.Errorf("a plan of %s begins with %s", k.name, steps[0].fault.kind.name)
			}
		}
	}
}

func TestPrintedArgumentsRepeatThePlan(t *testing.T) {
	first, err := parseOptions([]string{
		"-faults", "away,kill,pause", "-modes", "five", "-serve-within", "20s", "--", "--log-level", "debug",
	})
	check.Must(t, err)
	second, err := parseOptions(first.arguments())
	if err != nil || !reflect.DeepEqual(first, second) {
		t.Fatalf("%v gives %+v, %v; want %+v", first.arguments(), second, err, first)
	}
	if !reflect.DeepEqual(planRound(first.seed, 3, 5, first.faults), planRound(second.seed, 3, 5, second.faults)) {
		t.Errorf("seed %d gives two plans", first.seed)
	}
}

func TestEveryModeHasRoundsEarlyAndKeepsItsShare(t *testing.T) {
	for _, length := range []int{14, 500} {
		played, sum := map[mode]int{}, 0
		for m, rounds := range planClusters(modes) {
			if rounds > maxRounds || m.model && rounds != 1 {
				t.Fatalf("a cluster of the mode %s has %d rounds", m, rounds)
			}
			played[m] += rounds
			if sum += rounds; sum >= length {
				break
			}
		}
		for _, m := range modes {
			if played[m]*21 < length {
				t.Errorf("%s has %d of the first %d rounds", m, played[m], length)
			}
		}
	}
}
