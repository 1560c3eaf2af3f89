package fsm

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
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

// duringTrim is a context that calls do once, after the first step of a trim.
type duringTrim struct {
	context.Context
	m  *machine
	do func()
}

func (c *duringTrim) Err() error {
	if do := c.do; do != nil && c.m.trimming {
		c.do = nil
		do()
	}
	return c.Context.Err()
}

// trimAround compacts half of some history, and calls do during its trim.
func trimAround(t *testing.T, do func(*machine)) *machine {
	t.Helper()
	m := newMachine(t)
	m.apply(EncodeLevel(Level), EncodeSettings(kv.SettingsChange{UndoWindow: new(time.Hour)}))
	for range 10 {
		m.mustTxn(put("k", strings.Repeat("v", 1000)))
	}
	m.apply(EncodeCompact(6))
	ctx := &duringTrim{Context: t.Context(), m: m, do: func() { do(m) }}
	_, err := m.Trim(ctx)
	check.Must(t, err)
	if ctx.do != nil {
		t.Fatal("the trim had no step")
	}
	return m
}

func TestHistoryIsHiddenDuringATrim(t *testing.T) {
	t.Parallel()

	m := trimAround(t, func(m *machine) { m.apply(EncodeCompactOnce(10)) })

	if got := m.Info().UndoBytes; got < 4000 {
		t.Errorf("%d bytes are hidden, want at least four values", got)
	}
}

func TestNeededBytesOnlyRiseDuringATrim(t *testing.T) {
	t.Parallel()
	trimAround(t, func(m *machine) {
		if m.reportedBytes <= m.needed() {
			t.Errorf("the engine knows of the fall to %d bytes", m.needed())
		}
		m.mustTxn(put("new", strings.Repeat("v", 100_000)))
		if m.reportedBytes != m.needed() {
			t.Errorf("the engine knows of %d bytes, want %d", m.reportedBytes, m.needed())
		}
	})
}

func TestSnapshotDuringATrimResetsTheNeededBytes(t *testing.T) {
	t.Parallel()
	smaller := newMachine(t)
	for range 20 {
		smaller.mustTxn(put("k", "v"))
	}
	smaller.snapshot()

	trimAround(t, func(m *machine) {
		check.Must(t, m.receive(smaller))

		if m.reportedBytes != m.needed() {
			t.Errorf("the new engine knows of %d bytes, want %d", m.reportedBytes, m.needed())
		}
	})
}

func TestUrgentTrimIsNotSpread(t *testing.T) {
	t.Parallel()
	share := func(m *machine) float64 {
		trimmed := m.state.Trimmed
		return (&trimmer{f: m.FSM, limited: trimmed + 3}).shareSince(trimmed - 1)
	}
	var awaited float64

	m := trimAround(t, func(m *machine) { awaited = share(m) })
	background := share(m)
	m.apply(EncodeErase())
	erased := share(m)

	if awaited != 0 || background != 0.25 || erased != 0 {
		t.Errorf("shares: awaited %v, background %v, erased %v; want 0, 0.25 and 0", awaited, background, erased)
	}
}

// besideWrites is a context that writes a key before each step of a trim.
type besideWrites struct {
	context.Context
	m *machine
}

func (c besideWrites) Err() error {
	c.m.mustTxn(put("client", "v"))
	return c.Context.Err()
}

// Work takes no time on the simulated clock, so the duration of a trim is the sum of its rests.
func TestGradualTrimRestsWhileClientsWrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		var puts []kv.Op
		for i := range 600 {
			puts = append(puts, put(strconv.Itoa(i), "v"))
		}
		rests := func(ctx context.Context, trim func(context.Context) (int, error)) time.Duration {
			for range 5 {
				m.mustTxn(puts...)
			}
			m.apply(EncodeCompact(m.Info().Revision))
			began := time.Now()
			if n, err := trim(ctx); err != nil || n < 4*len(puts) {
				t.Fatalf("the trim has removed %d changes: %v", n, err)
			}
			return time.Since(began)
		}
		writing := besideWrites{t.Context(), m}

		if got := rests(writing, m.TrimGradually); got < 2*trimSpacing || got > 5*trimSpacing {
			t.Errorf("beside writes the trim rests for %v, want %v between its steps", got, trimSpacing)
		}
		if idle, awaited := rests(t.Context(), m.TrimGradually), rests(writing, m.Trim); idle+awaited != 0 {
			t.Errorf("an idle store rests for %v, and an awaited trim for %v; want no rests", idle, awaited)
		}
	})
}
