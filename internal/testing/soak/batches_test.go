//go:build linux

package soak

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/check"
)

func TestRunWithoutSharedCallsIsIncomplete(t *testing.T) {
	w := crowd{coordination: &coordination{run: &run{}, load: &load{ledger: blackbox.NewLedger(nil)}, counts: map[figure]int{}}}
	for _, f := range figures {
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
