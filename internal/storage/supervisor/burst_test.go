package supervisor

import (
	"testing"

	"github.com/settkv/sett/internal/storage/tree"
)

func TestWritesContinueWhileTheTablesOfABurstAreCompacted(t *testing.T) {
	var burst tree.Burst
	var tables int
	k := keep(t, func(_ *Config, db *DatabaseConfig) {
		db.Burst, db.LevelZero = &burst, func() int { return tables }
	})
	burst.Begin(100)
	burst.End(40) // no write has checked level 0 during the burst
	burst.Wait()
	for _, step := range []struct {
		tables int
		full   bool
	}{{40, false}, {47, false}, {48, true}, {7, false}, {8, true}} {
		tables = step.tables
		if got := k.db.levelZeroFull(); got != step.full {
			t.Errorf("with %d tables, writes wait: %v", step.tables, got)
		}
	}
}
