package node

import (
	"net/http"
	"testing"
)

func TestNoTrailingLogs(t *testing.T) {
	t.Parallel()
	cfg := aloneConfig(t)
	freeAddrs(&cfg)
	cfg.TrailingLogs = 0
	n := openAlone(t, cfg)
	defer stopNode(t, n)
	for range 5 {
		sendRequest(t, n, http.MethodPut, "v")
	}
	index, err := n.Consensus().Snapshot(t.Context())
	if first, _ := n.logs.Bounds(); err != nil || first < index {
		t.Errorf("the log begins at entry %d, after a snapshot at %d: %v", first, index, err)
	}
}
