package node

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

func TestLogRepeatsWarningsButNoAdvice(t *testing.T) {
	var out strings.Builder
	log := slog.New(slog.NewTextHandler(&out, nil))
	logged, start := loggedFindings{}, time.Now()
	list := []kv.Finding{
		{Code: health.DiskFull, Gravity: kv.GravityWarning}, {Code: health.NoBackup, Gravity: kv.GravityAdvice},
	}
	for _, after := range []time.Duration{0, findingsPoll, warnEvery} {
		logged.update(log, list, start.Add(after))
	}
	for range 2 {
		logged.update(log, list[1:], start.Add(warnEvery))
	}
	for text, want := range map[string]int{"finding code=disk-full": 2, "code=no-backup": 1, "has ended": 1} {
		if strings.Count(out.String(), text) != want {
			t.Errorf("want %q %d times in:\n%s", text, want, &out)
		}
	}
}
