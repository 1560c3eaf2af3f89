package daemon

import (
	"context"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"testing/synctest"
)

func TestCollectorFollowsGOGCIfItIsSet(t *testing.T) {
	const users = 321
	defer debug.SetGCPercent(debug.SetGCPercent(users))
	ranges := map[string][2]int{"": {minGCPercent, maxGCPercent}, "321": {users, users}, "off": {users, users}}
	for value, want := range ranges {
		t.Setenv("GOGC", value)
		stop := tuneCollector()
		during := debug.SetGCPercent(want[0])
		stop()
		if after := debug.SetGCPercent(users); during < want[0] || during > want[1] || after != users {
			t.Errorf("GOGC=%s: %d %% while the node runs, and %d %% afterwards", value, during, after)
		}
	}
}

func TestMemoryIsReleasedOnceAfterEachLoad(t *testing.T) {
	const mib = 1 << 20
	during := func(second, from, to int) bool { return second >= from && second <= to }
	for name, tc := range map[string]struct {
		busy     func(second int) bool
		garbage  uint64 // of a busy second
		releases []int
	}{
		"idle":          {func(int) bool { return false }, 0, nil},
		"always busy":   {func(int) bool { return true }, 9 * mib, nil},
		"short pauses":  {func(s int) bool { return s%quietSeconds == 1 }, 9 * mib, nil},
		"two loads":     {func(s int) bool { return during(s, 1, 10) || during(s, 50, 60) }, 9 * mib, []int{18, 68}},
		"scrapes":       {func(s int) bool { return during(s, 1, 10) }, 9 * mib, []int{18}},
		"little growth": {func(s int) bool { return s == 1 }, mib, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var releases []int
			var released bool // the next read follows a release, and is no new second
			use, second := heapUse{held: 50 * mib}, -1
			releaseAfterLoads(ctx, func() heapUse {
				if released {
					released = false
					return use
				}
				second++
				use.allocated, use.held = use.allocated+mib/10, use.held+mib/10 // heartbeats
				if name == "scrapes" {
					use.allocated += 2 * mib
				}
				if second > 0 && tc.busy(second) {
					use.allocated, use.held = use.allocated+20*mib, use.held+tc.garbage
				}
				if second == 600 {
					cancel()
				}
				return use
			}, func() {
				releases = append(releases, second)
				use.held, released = 50*mib, true
			})
			if !slices.Equal(releases, tc.releases) {
				t.Errorf("%s: releases at the seconds %v, want %v", name, releases, tc.releases)
			}
		})
	}
}

func TestReleasedMemoryIsNoLongerHeld(t *testing.T) {
	const size = 64 << 20
	before := readHeap()
	garbage := make([]byte, size)
	during := readHeap()
	runtime.KeepAlive(garbage)
	releaseMemory()
	if after := readHeap(); during.allocated-before.allocated < size || after.held > during.held-size/2 {
		t.Errorf("%+v at first, %+v with garbage, and %+v after its release", before, during, after)
	}
}
