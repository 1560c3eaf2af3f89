package node

import (
	"net/http"
	"slices"
	"testing"

	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

func TestHeldLevelIsReportedAsItIs(t *testing.T) {
	t.Parallel()
	for first, want := range map[uint64]kv.FindingCode{
		feature.Floor: health.LevelHeld, feature.Highest: health.LevelPassed,
	} {
		cfg := memberConfig(t, "n1", 1)
		cfg.HoldFeatureLevel = first
		n := openAlone(t, cfg)
		sendRequest(t, n, http.MethodPut, "formed")
		stopNode(t, n)

		cfg.HoldFeatureLevel = feature.Floor
		n = openAlone(t, cfg)
		sendRequest(t, n, http.MethodPut, "restarted")
		level, got := n.state.FeatureLevel(), n.findings()
		if level != first || !slices.ContainsFunc(got, func(f kv.Finding) bool { return f.Code == want }) {
			t.Errorf("formed with level %d: the disk has level %d, and the findings are %+v", first, level, got)
		}
		stopNode(t, n)
	}
}
