package supervisor

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/internal/storage/tree"
)

func TestWaitForLevelZeroHangsOnlyIfCompactionsDo(t *testing.T) {
	for speed, want := range []error{ErrStalled, nil} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			k := keep(t, func(c *Config, db *DatabaseConfig) {
				c.StallTimeout = time.Second
				db.LevelZero = func() int { return 10 - int(time.Since(began).Seconds()) }
				db.Merged = func() uint64 { return 1 + uint64(speed)*uint64(time.Since(began)) }
			})
			k.Start()
			if err := k.write(nothing); !errors.Is(err, want) {
				t.Errorf("at speed %d: %v, want %v", speed, err, want)
			}
		})
	}
}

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

func TestBriefWriteHangsBeforeTheStallTimeout(t *testing.T) {
	for took, want := range map[time.Duration]error{briefTimeout / 2: nil, 2 * briefTimeout: ErrStalled} {
		synctest.Test(t, func(t *testing.T) {
			k := keep(t, func(c *Config, _ *DatabaseConfig) { c.StallTimeout, c.PollInterval = time.Hour, time.Second })
			k.Start()
			for range 5 {
				_ = k.Brief(func() error {
					<-time.After(took)
					return nil
				})
			}
			if err := k.Err(); !errors.Is(err, want) {
				t.Errorf("after writes of %v: %v, want %v", took, err, want)
			}
		})
	}
}
