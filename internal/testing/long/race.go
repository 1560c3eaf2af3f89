package long

import (
	"runtime/debug"
	"slices"
	"testing"
)

// NoRace skips t under the race detector, unless the long tests run. Call it in a test that makes one call at a time,
// and that a limit of the product makes big. The detector would multiply its cost, and smaller tests run the same code
// under it.
func NoRace(t testing.TB) {
	t.Helper()
	if raceDetector() && !Enabled() {
		t.Skip("too big for the race detector; `make test` runs it")
	}
}

func raceDetector() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}
