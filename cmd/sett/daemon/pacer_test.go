package daemon

import (
	"context"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestCollectorKeepsMoreGarbageOnlyUnderAHeavyLoad(t *testing.T) {
	type cycle struct {
		millis       int64
		allocatedMiB uint64
	}
	for name, tc := range map[string]struct {
		liveMiB uint64
		cycles  []cycle
		want    []int
	}{
		"light load":         {40, []cycle{{5000, 20}, {400, 20}}, nil},
		"heavy load":         {40, []cycle{{125, 20}, {250, 40}, {5000, 48}}, []int{120, minGCPercent}},
		"burst":              {40, []cycle{{10, 20}, {60000, 80}}, []int{maxGCPercent, minGCPercent}},
		"big heap":           {1000, []cycle{{1000, 500}}, nil},
		"forced collections": {40, []cycle{{8000, 1}, {0, 0}}, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			var got []int
			use := heapUse{live: tc.liveMiB << 20}
			pace(func(limit time.Duration) bool {
				if raised := len(got) > 0 && got[len(got)-1] > minGCPercent; raised != (limit == collectionGap) {
					t.Errorf("%s: it waits up to %v after the percentages %v", name, limit, got)
				}
				if len(tc.cycles) == 0 {
					return false
				}
				<-time.After(time.Duration(tc.cycles[0].millis) * time.Millisecond)
				use.allocated, tc.cycles = use.allocated+tc.cycles[0].allocatedMiB<<20, tc.cycles[1:]
				return true
			}, func() heapUse { return use }, func(percent int) { got = append(got, percent) })
			if !slices.Equal(got, tc.want) {
				t.Errorf("%s: percentages %v, want %v", name, got, tc.want)
			}
		})
	}
}

func TestEndOfACollectionIsNoticed(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	noticed := make(chan bool, 1)
	go func() { noticed <- awaitCollection(ctx, noLimit) }()
	for len(noticed) == 0 {
		runtime.GC()
	}
	if !<-noticed || readHeap().live == 0 {
		t.Errorf("no collection was noticed; the heap is %+v", readHeap())
	}
	cancel()
	if awaitCollection(ctx, noLimit) {
		t.Error("it went on after the end of its context")
	}
}
