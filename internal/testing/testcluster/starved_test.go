package testcluster

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

// TestSlowReadersOfBigValuesDoNotStopOtherStreams: while stalled clients hold all memory for big values, watches, streams and
// backups of ordinary values continue.
func TestSlowReadersOfBigValuesDoNotStopOtherStreams(t *testing.T) {
	t.Parallel()
	s := startStalling(t, 1, 1)
	n := s.Nodes[0]
	value := strings.Repeat("v", 20<<10)
	rev := s.must(n, Request{Method: http.MethodPut, Path: "/v1/kv/app/config", Body: value}).Header.Get("Sett-Revision")
	s.must(n, Request{Method: http.MethodPut, Path: "/v1/kv/app/config", Body: value})
	defer s.hog(t, n)()
	for name, r := range map[string]Request{
		"watch":   {Path: "/v1/watch?prefix=app/&from=" + rev},
		"stream":  {Path: "/v1/kv?prefix=app/", Header: http.Header{"Accept": {"application/x-ndjson"}}},
		"changes": {Path: "/v1/snapshot?since=" + rev},
	} {
		t.Run(name, func(t *testing.T) {
			status, body := s.open(t.Context(), t, n, r)
			got, err := io.ReadAll(io.LimitReader(body, int64(len(value))))
			if status != http.StatusOK || err != nil || len(got) < len(value) {
				t.Errorf("status %d, %.200q: %v", status, got, err)
			}
			if s.gauge(t, n, "sett_response_bytes") < stalledBudget/2 {
				t.Error("the response has waited until the stalled clients were disconnected")
			}
		})
	}
}
