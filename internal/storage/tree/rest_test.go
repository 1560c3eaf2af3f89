package tree

import (
	"testing"
	"time"
)

func TestCompactionRestsOnlyIfNothingWaitsForIt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		level, flushes, stall int
		idle, full, rests     bool
		isFlush               bool
	}{
		"beside writes":      {level: deepLevel + 1, rests: true},
		"holding level 0":    {level: 1, flushes: 2, stall: 8, rests: true},
		"near a stall":       {level: 1, flushes: 2, stall: 3},
		"a flush":            {level: deepLevel, isFlush: true},
		"an idle database":   {level: deepLevel + 1, idle: true},
		"a nearly full disk": {level: deepLevel + 1, full: true},
		"a backlog":          {level: deepLevel + 1, flushes: 3},
	} {
		a := newAppending(t, tinyTables(t).WithNumLevelZeroTables(2))
		a.tree.Affords = func(uint64) bool { return !c.full }
		a.tree.MaxLevelZero = c.stall
		for range c.flushes {
			a.extend("p1", 0)
			a.flush()
		}
		o := output{tree: a.tree, in: a.tree.open.Load(), level: c.level, flushes: c.isFlush}
		o.read(restBytes)
		o.stint.began = time.Now().Add(-time.Millisecond)
		if !c.idle {
			a.extend("p1", 0)
		}
		o.read(restBytes)
		if rested := a.tree.Rested(); rested > 0 != c.rests {
			t.Errorf("%s: it has rested for %v", name, rested)
		}
	}
}
