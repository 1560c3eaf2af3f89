package node

import (
	"encoding/json"
	"hash/crc32"
	"net/http"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/finding"
	"github.com/settkv/sett/kv"
)

func TestHeldLevelIsReportedAsItIs(t *testing.T) {
	t.Parallel()
	for first, want := range map[uint64]kv.FindingCode{
		feature.Level4: finding.LevelHeld, feature.Level5: finding.LevelPassed,
	} {
		cfg := memberConfig(t, "n1", 1)
		cfg.HoldFeatureLevel = first
		n := openAlone(t, cfg)
		request(t, n, http.MethodPut, "formed")
		stopNode(t, n)

		cfg.HoldFeatureLevel = feature.Level4
		n = openAlone(t, cfg)
		request(t, n, http.MethodPut, "restarted")
		level, got := n.state.FeatureLevel(), n.findings()
		if level != first || !slices.ContainsFunc(got, func(f kv.Finding) bool { return f.Code == want }) {
			t.Errorf("formed with level %d: the disk has level %d, and the findings are %+v", first, level, got)
		}
		stopNode(t, n)
	}
}

// A node may be killed while it deletes its outdated data, and be replaced by the older version.
func TestVersion020AcceptsTheIdentityOfADeletingNode(t *testing.T) {
	t.Parallel()
	dir := &dataDir{root: t.TempDir()}
	_, err := dir.writeIdentity(deletingIdentity("n1", "cluster"))
	failOn(t, err)
	text, err := os.ReadFile(dir.path(identityName))
	failOn(t, err)
	var old struct {
		Version   int       `json:"version"`
		ServerID  string    `json:"server_id"`
		ID        string    `json:"id"`
		Created   time.Time `json:"created"`
		Rejoin    string    `json:"rejoin"`
		Reseeding bool      `json:"reseeding"`
		Checksum  uint32    `json:"checksum"`
	}
	failOn(t, json.Unmarshal(text, &old))
	stored := old.Checksum
	old.Checksum = 0
	summed, err := json.Marshal(old)
	failOn(t, err)
	if crc32.Checksum(summed, crc32.MakeTable(crc32.Castagnoli)) != stored || !old.Reseeding {
		t.Errorf("0.2.0 would call this file corrupt, or use the rest of the data: %s", text)
	}
}
