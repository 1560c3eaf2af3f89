package fsm

import (
	"testing"
	"time"
)

func TestTrimIsSpreadOverItsLeisure(t *testing.T) {
	t.Parallel()
	const work = 2 * time.Millisecond
	for _, c := range []struct {
		name        string
		steps       int
		awaited     bool
		least, most time.Duration
	}{
		{name: "small", steps: 4, least: time.Second / 2, most: time.Second},
		{name: "big", steps: 200, least: 29 * time.Second, most: 31 * time.Second},
		{name: "awaited", steps: 200, awaited: true, least: 2 * time.Second, most: 2 * time.Second},
		{name: "longer than the leisure", steps: 50_000, least: 100 * time.Second, most: 130 * time.Second},
	} {
		var age time.Duration
		for left := c.steps; left > 0; left-- {
			share := 1 / float64(left)
			if c.awaited {
				share = 0
			}
			age += work
			age += restAfterTrimStep(work, age, share)
		}
		if age < c.least || age > c.most {
			t.Errorf("%s: the trim takes %v, want %v to %v", c.name, age, c.least, c.most)
		}
	}
}
