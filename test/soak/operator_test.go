//go:build linux

package soak

import (
	"math/rand/v2"
	"testing"

	"github.com/settkv/sett/test/blackbox"
)

func TestEveryMistakeIsMadeBeforeOneRepeats(t *testing.T) {
	r, made := &run{enabled: allKinds}, map[kind]int{}
	rng := rand.New(rand.NewPCG(1, 1))
	for range mistakes {
		k := planMistake(rng, r.faultsOf(mode{careless: true}), made)
		if mistakes[k] == nil || made[k] > 0 {
			t.Errorf("%s is planned after %v", k, made)
		}
		made[k]++
	}
}

func TestRestoreMustReachTheReportedRevision(t *testing.T) {
	state := func(revision uint64, value string) listing {
		return listing{revision, map[string]blackbox.Seen{"k": {Exists: true, Value: []byte(value)}}}
	}
	states := []listing{state(2, "older"), state(3, "reported"), state(4, "later")}
	for value, right := range map[string]bool{"older": false, "reported": true, "later": true, "foreign": false} {
		if err := matchesSince(states, 3, state(9, value)); (err == nil) != right {
			t.Errorf("a restore of the %s value: %v", value, err)
		}
	}
}
