package config

import (
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

func TestOverriddenNamesOnlyGivenSettingsThatDiffer(t *testing.T) {
	inForce := kv.ClusterSettings{
		HistoryRetention: time.Minute, HistoryRetentionBytes: 5 << 30, MaxKeyBytes: 1024, MaxValueBytes: 1 << 20, MaxRequestBytes: 16 << 20,
		MaxRevisionKeys: 200000, UndoWindow: 3 * time.Hour, UndoWindowBytes: 2 << 30,
	}
	equal := map[string]string{
		"history-retention": "60s", "history-retention-bytes": "5GiB", "max-key-bytes": "1024", "max-value-bytes": "1MiB", "max-request-bytes": "16MiB",
		"max-revision-keys": "200000", "undo-window": "3h", "undo-window-bytes": "2GiB",
	}
	for _, s := range table() {
		if !s.cluster {
			continue
		}
		warnings := func(value string) []string {
			l, err := Load(Sources{Environ: []string{s.env() + "=" + value}})
			if err != nil || value == "" {
				t.Fatalf("%s=%q: %v", s.name, value, err)
			}
			return l.Overridden(inForce)
		}
		if got := warnings(equal[s.name]); len(got) != 0 {
			t.Errorf("%s is equal: got %q", s.name, got)
		}
		if got := warnings(s.def); len(got) != 1 || !strings.HasPrefix(got[0], s.name+" (") {
			t.Errorf("%s differs: got %q", s.name, got)
		}
	}
}
