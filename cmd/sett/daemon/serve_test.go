package daemon

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/test/testnode"
)

func TestNodeWarnsOfASettingThatTheClusterOverrides(t *testing.T) {
	loaded, err := config.Load(config.Sources{Environ: []string{"SETT_MAX_VALUE_BYTES=3MiB"}})
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	warnOfOverridden(t.Context(), testnode.Start(t), loaded, slog.New(slog.NewTextHandler(&log, nil)))
	if want := "is 3145728 (3MiB), but the cluster uses 8388608 (8MiB)"; !strings.Contains(log.String(), want) {
		t.Errorf("the log lacks %q: %s", want, &log)
	}
}
