//go:build linux

package soak

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
)

func TestFencesRiseFindsInterleavedTenures(t *testing.T) {
	for name, c := range map[string]struct {
		writes []guardedWrite
		right  bool
	}{
		"in turn, acknowledged out of order": {[]guardedWrite{{5, 1, "a"}, {7, 2, "b"}, {6, 1, "a"}}, true},
		"interleaved":                        {[]guardedWrite{{5, 1, "a"}, {7, 1, "a"}, {6, 2, "b"}}, false},
		"two holders with one fence":         {[]guardedWrite{{5, 1, "a"}, {6, 1, "b"}}, false},
	} {
		if err := fencesRise(c.writes); (err == nil) != c.right {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestLeaseFindsAnEarlyEnd(t *testing.T) {
	start := time.Now()
	for name, c := range map[string]struct {
		ended       time.Duration
		lateRenewal time.Duration // when a renewal was sent that is acknowledged after the end; 0 for none
		right       bool
	}{
		"on time":                   {leaseTTL, 0, true},
		"early":                     {leaseTTL - 1, 0, false},
		"renewal in flight":         {leaseTTL, 1, false},
		"renewal in flight, stalls": {time.Minute, time.Second, true},
		"renewed after its end":     {time.Minute, time.Hour, false},
	} {
		right := true
		l := lease{ttl: leaseTTL, violate: func(string, ...any) { right = false }}
		l.renewed(start)
		if l.foundEnded(start.Add(c.ended), "ended"); c.lateRenewal != 0 {
			l.renewed(start.Add(c.lateRenewal))
		}
		if right != c.right {
			t.Errorf("%s: accepted is %v", name, right)
		}
	}
}

func TestRunWithoutSharedCallsIsIncomplete(t *testing.T) {
	w := crowd{coordination: &coordination{run: &run{}, load: &load{ledger: blackbox.NewLedger(nil)}, counts: map[figure]int{}}}
	for _, f := range slices.Concat(figures, fullFigures) {
		w.counts[f] = 1
	}
	w.counts[batchedCalls] = 0
	alone := func(ctx context.Context) error {
		_, err := w.noteRequest(httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/kv/k", nil))
		return err
	}
	check.Must(t, w.call(t.Context(), clientOperations, alone))
	if err := w.covered(t.Context()); err == nil || !strings.Contains(err.Error(), string(batchedCalls)) {
		t.Errorf("after a call with a request of its own: got %v", err)
	}
	check.Must(t, w.call(t.Context(), clientOperations, func(context.Context) error { return nil }))
	if err := w.covered(t.Context()); err != nil {
		t.Errorf("after a call without one: got %v", err)
	}
}
