package maintenance

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/testfsm"
)

// expiring is a leader for which all keys are due. The clock of its log begins at 10 s, and each entry adds a second.
type expiring struct {
	Store
	m     *testfsm.Machine
	level uint64
	// now is the time of the last entry, and deleted has the keys in the order in which the leader chose them.
	now     uint64
	deleted []string
	// reserved, if not nil, runs before each proposal, and reports whether the disks have space.
	reserved func() bool
}

func newExpiring(t *testing.T, level uint64) *expiring {
	e := &expiring{m: testfsm.New(t), level: level, now: 10_000}
	e.m.MustApply(1, fsm.EncodeLevel(level))
	e.m.ObserveLeaderTime(uint64(time.Hour.Milliseconds()), time.Now())
	e.m.Lead()
	return e
}

// put writes n keys whose names are format with their number.
func (e *expiring) put(format string, n int, ttl time.Duration) {
	var ops []kv.Op
	for i := range n {
		ops = append(ops, kv.Op{Kind: kv.OpPut, Key: fmt.Sprintf(format, i), TTL: ttl})
	}
	e.m.Write(ops...)
}

func (e *expiring) Reserve(t kv.Txn) (func(error), bool, error) {
	if e.reserved != nil && !e.reserved() {
		return nil, false, nil
	}
	for _, op := range t.Then {
		e.deleted = append(e.deleted, op.Key)
	}
	return func(error) {}, true, nil
}

func (e *expiring) Propose(_ context.Context, cmd []byte) (fsm.Result, error) {
	if need := command.Level(cmd); need > e.level {
		e.m.T.Errorf("a command of level %d at level %d", need, e.level)
	}
	e.now += 1000
	return e.m.MustApply(e.now, cmd)[0], nil
}

// drain runs the expiry until no key is left.
func (e *expiring) drain() {
	e.m.T.Helper()
	j := &Jobs{store: e, cfg: Config{FSM: e.m.FSM}}
	var behind backlog
	for range 10 {
		check.Must(e.m.T, j.expire(e.m.T.Context(), &behind))
	}
	if left := e.m.Info().Keys; left > 0 {
		e.m.T.Fatalf("%d keys are left", left)
	}
}

func TestBacklogOfExpiriesDelaysOnlyItself(t *testing.T) {
	t.Parallel()
	const many = 1200
	for name, c := range map[string]struct {
		backlog string
		others  []string
	}{
		"jobs":             {"mail/_idle/%04d", []string{"session%d", "mail/_held/%d", "sms/_idle/%d"}},
		"claims":           {"mail/_held/%04d", []string{"session%d", "mail/_idle/%d", "sms/_held/%d"}},
		"keys":             {"app/cache/%04d", []string{"app/rate/%d", "mail/_idle/%d", "mail/_held/%d"}},
		"many directories": {"cache/%04d/a", []string{"mail/_idle/%d", "mail/_held/%d"}},
		"many queues":      {"mail%04d/_idle/a", []string{"session%d", "mail/_held/%d"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newExpiring(t, feature.Highest)
			e.put(c.backlog, many, time.Second)
			for _, format := range c.others {
				e.put(format, 1, time.Second)
			}
			e.put("late/%d", 1, 13*time.Second) // it expires during the backlog
			e.put("z"+c.backlog, many/4, 2*time.Second)
			e.drain()
			for _, format := range append(c.others, "late/%d") {
				if n := slices.Index(e.deleted, fmt.Sprintf(format, 0)); n > many*2/3 {
					t.Errorf("%s waited for %d keys", fmt.Sprintf(format, 0), n)
				}
			}
		})
	}
}

func TestBacklogsTakeTurnsAndKeepTheirOrder(t *testing.T) {
	t.Parallel()
	e := newExpiring(t, feature.Highest)
	e.put("a/%04d", 1000, time.Second)
	e.put("b/%04d", 300, 2*time.Second)
	calls := 0
	e.reserved = func() bool { calls++; return calls != 3 } // the first turn of b/ fails
	e.drain()
	if n := slices.Index(e.deleted, "b/0299"); n >= 800 {
		t.Errorf("300 keys waited for %d", n)
	}
	slices.SortStableFunc(e.deleted, func(a, b string) int { return int(a[0]) - int(b[0]) })
	if len(e.deleted) != 1300 || !slices.IsSorted(e.deleted) {
		t.Errorf("%d keys were deleted, or a directory's out of order", len(e.deleted))
	}
}

func TestBacklogGoesOldestFirstBesideOlderNodes(t *testing.T) {
	t.Parallel()
	e := newExpiring(t, feature.Level5)
	e.put("a/%04d", 400, time.Second)
	e.put("b/%04d", 1, 2*time.Second)
	e.drain()
	if !slices.IsSorted(e.deleted) {
		t.Error("the keys were deleted out of order")
	}
}
