package fsm

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

// listedQueues returns the names of all pages of two queues.
func (m *machine) listedQueues(prefix string, shown func(string) bool) (names []string) {
	for q := (kv.QueuesQuery{Prefix: prefix, Limit: 2}); ; q.After = names[len(names)-1] {
		page, _, err := m.Queues(m.t.Context(), q, shown)
		check.Must(m.t, err)
		for _, s := range page.Queues {
			names = append(names, s.Name)
		}
		if !page.More {
			return names
		}
	}
}

func TestQueuesOfAnyDepthAreListed(t *testing.T) {
	t.Parallel()
	m, all := atMorning(t), func(string) bool { return true }
	want := []string{"/app/mail", "a-b", "a/B", "a", "a/b", "a/b/c", strings.Repeat("l", 200), "only/has/dead", "\xff"}
	for _, name := range append(slices.Clone(want), "a/b/emptied") {
		m.mustTxn(enqueue(name, ""))
	}
	m.mustTxn(kv.Op{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("a/b/emptied")},
		kv.Op{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("only/")}, put("only/has/dead/_dead/1", ""),
		put("a/_dead/1", ""), put("claim/_held/1", ""), put("no//_jobs/1", ""), put("plain/key", ""))
	restored := atMorning(t)
	restored.restoreFrom(m.backupEntries(t, 0, 0))
	m.restart()
	for _, m := range []*machine{m, restored} {
		if got := m.listedQueues("", all); !slices.Equal(got, want) {
			t.Errorf("the queues are %q, want %q", got, want)
		}
	}
	got := m.listedQueues("a/", func(name string) bool { return name != "a/b" })
	if want := []string{"a/B", "a/b/c"}; !slices.Equal(got, want) {
		t.Errorf("the selected queues are %q, want %q", got, want)
	}
}

func TestListOfDeepQueuesIsBounded(t *testing.T) {
	t.Parallel()
	m := atMorning(t)
	m.inThousands(maxDeepQueues+1, func(i int) []kv.Op { return []kv.Op{enqueue(fmt.Sprint("a/b/", i), "")} })
	m.snapshot()
	m.restart()
	if deep := m.metadata.deepQueues; len(deep) != maxDeepQueues || deep["a/b/0"] != 0 {
		t.Errorf("%d queues are recorded, the first in place %d", len(deep), deep["a/b/0"])
	}
}

func TestClaimsAndDelaysOfDeletedJobsDoNotCount(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(long.Seed(t), 0))
	m := atMorning(t)
	for round := range 40 {
		queue := fmt.Sprint([]string{"q", "a/b/"}[round%2], round)
		want, ops := kv.QueueStatus{Name: queue}, []kv.Op{put("k", "")}
		shares := [4]float64{rng.Float64(), rng.Float64(), rng.Float64(), rng.Float64()}
		for id := range rng.IntN(60) {
			var has [4]bool
			for i, directory := range []string{jobkey.Jobs, jobkey.Held, jobkey.Idle, jobkey.Dead} {
				has[i] = rng.Float64() < shares[i]
				if has[i] {
					ops = append(ops, put(fmt.Sprint(queue, directory, id), ""))
				}
			}
			for count, is := range map[*uint64]bool{
				&want.Taken: has[0] && has[1], &want.Delayed: has[0] && !has[1] && has[2],
				&want.Waiting: has[0] && !has[1] && !has[2], &want.Dead: has[3],
			} {
				if is {
					*count++
				}
			}
		}
		m.mustTxn(ops...)
		got, _, err := m.CountJobs(t.Context(), queue)
		got.OldestAge = 0
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("the status is %+v, want %+v: %v", got, want, err)
		}
	}
}

func TestAgeOfTheOldestJob(t *testing.T) {
	t.Parallel()
	m := atMorning(t)
	const hour = 3_600_000
	m.mustTxn(enqueue("added", ""), put("own/_jobs/a", ""), delayed("due", time.Hour), delayed("early", 9*time.Hour))
	m.expireAt(aMorning + 2*hour)
	m.expireAt(aMorning + 3*hour)
	m.mustTxn(put("k", "")) // stores the clock
	imported := atMorning(t)
	imported.expireAt(aMorning + 3*hour)
	imported.restoreFrom(m.backupEntries(t, 0, 0))
	for _, c := range []struct {
		m     *machine
		queue string
		hours int
	}{{m, "added", 3}, {m, "own", 3}, {m, "due", 1}, {m, "early", 0}, {imported, "added", 3}} {
		s, _, err := c.m.CountJobs(t.Context(), c.queue)
		if err != nil || s.OldestAge.Truncate(time.Hour) != time.Duration(c.hours)*time.Hour {
			t.Errorf("%s: the age is %v, want %d hours: %v", c.queue, s.OldestAge, c.hours, err)
		}
	}
}

func TestDeepQueuesOfAnUpgradedClusterAreListed(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.apply(EncodeLevel(feature.Level4))
	m.inThousands(12_000, func(i int) []kv.Op { return []kv.Op{put(fmt.Sprint("b/", i), "")} })
	m.mustTxn(enqueue("a/b/c", ""), put("a/b/c/_dead/1", ""), put("x/y/\xff/_dead/1", ""), put("x/y/z/_held/1", ""))
	m.apply(EncodeLevel(Level))
	m.restart()
	cmd, err := m.FindDeepQueues(t.Context())
	check.Must(t, err)
	checkGolden(t, "deepqueues.golden",
		fmt.Appendf(nil, "%s, level %d\n%x\n", command.Describe(cmd), command.Level(cmd), cmd))
	m.apply(cmd)
	m.restart()
	if got := m.listedQueues("", func(string) bool { return true }); !slices.Equal(got, []string{"a/b/c", "x/y/\xff"}) {
		t.Errorf("the queues are %q", got)
	}
	for _, m := range []*machine{m, atMorning(t)} {
		if cmd, err := m.FindDeepQueues(t.Context()); cmd != nil || err != nil {
			t.Errorf("a needless search has found %q: %v", cmd, err)
		}
	}
}

// checkedContext counts the checks of a context. A list makes one for each counter that it reads.
type checkedContext struct {
	context.Context
	checks int
}

func (c *checkedContext) Err() error {
	c.checks++
	return c.Context.Err()
}

func TestOnlyTheFirstListOfQueuesReadsAllCounters(t *testing.T) {
	t.Parallel()
	const directories = 1000
	m, all := atMorning(t), func(string) bool { return true }
	m.inThousands(directories, func(i int) []kv.Op { return []kv.Op{put(fmt.Sprint("users/", i, "/name"), "")} })
	list := func(searches bool, want ...string) {
		t.Helper()
		ctx := &checkedContext{Context: t.Context()}
		page, _, err := m.Queues(ctx, kv.QueuesQuery{Limit: 10}, all)
		check.Must(t, err)
		var got []string
		for _, s := range page.Queues {
			got = append(got, s.Name)
		}
		if !slices.Equal(got, want) || (ctx.checks > directories/10) != searches {
			t.Errorf("the queues are %q after %d steps, want %q and a search: %v", got, ctx.checks, want, searches)
		}
	}
	list(true)
	list(false)
	m.mustTxn(enqueue("a", ""), put("b/_dead/1", ""), enqueue("emptied", ""))
	m.mustTxn(kv.Op{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("emptied")})
	list(false, "a", "b")

	m.restart()
	m.listedQueues("b", all) // a part of the queues is not all of them
	_, _, err := m.Queues(t.Context(), kv.QueuesQuery{Limit: 1}, all)
	check.Must(t, err)
	list(true, "a", "b")
	list(false, "a", "b")
}

func TestQueuesOfReplacedDataAreListed(t *testing.T) {
	t.Parallel()
	source, all := atMorning(t), func(string) bool { return true }
	source.mustTxn(enqueue("q", ""))
	source.snapshot()
	for name, replace := range map[string]func(*machine){
		"restore":  func(m *machine) { m.restoreFrom(source.backupEntries(t, 0, 0)) },
		"snapshot": func(m *machine) { check.Must(t, m.receive(source)) },
	} {
		m := atMorning(t)
		m.listedQueues("", all)
		replace(m)
		if got := m.listedQueues("", all); !slices.Equal(got, []string{"q"}) {
			t.Errorf("after a %s the queues are %q", name, got)
		}
	}
}

func TestMoreQueuesThanAreRememberedAreListed(t *testing.T) {
	t.Parallel()
	m, all := atMorning(t), func(string) bool { return true }
	m.listedQueues("", all)
	m.inThousands(maxKnownQueues+2, func(i int) []kv.Op { return []kv.Op{enqueue(fmt.Sprint("q", i), "")} })
	if got := m.listedQueues("", all); len(got) != maxKnownQueues+2 || len(m.queues.names) > maxKnownQueues+1 {
		t.Errorf("%d queues are listed, and %d remembered", len(got), len(m.queues.names))
	}
}
