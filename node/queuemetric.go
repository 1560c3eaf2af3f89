package node

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/settkv/sett/kv"
)

const (
	// gaugedQueues is the number of queues that get gauges of their own. The others are summed up under otherQueues,
	// which no queue can have as its name.
	gaugedQueues = 100
	otherQueues  = "/_other"
	// allQueues is the name of the only queue on ports that need no token.
	allQueues = "/_all"
	// A count is repeated after queueCountAge, or after queueCountRest times its duration if that is longer.
	queueCountAge  = 5 * time.Second
	queueCountRest = 20
	// queueCountWait is how long a scrape waits for a new count. It then shows the last one.
	queueCountWait    = time.Second
	queueCountTimeout = time.Minute
)

// queueMetric is the prometheus.Collector of the work queues. Only the leader has these gauges, and it counts only when
// it is scraped.
type queueMetric struct {
	n         *Node
	jobs, age *prometheus.Desc
	wanted    chan struct{} // has an element from a scrape until its count begins

	mu       sync.Mutex
	queues   []kv.QueueStatus
	due      time.Time
	counting chan struct{} // closed when the wanted count ends; nil if there is none
}

func (n *Node) registerQueues() {
	n.queueMetric = &queueMetric{
		n: n, wanted: make(chan struct{}, 1),
		jobs: prometheus.NewDesc("sett_queue_jobs",
			"Jobs of a queue that are waiting, delayed, taken or dead. Only the leader has it.",
			[]string{"queue", "state"}, nil),
		age: prometheus.NewDesc("sett_queue_oldest_age_seconds",
			"Time since the first waiting job of a queue was added or became due. Only the leader has it.",
			[]string{"queue"}, nil),
	}
	n.metrics.registry.MustRegister(n.queueMetric)
}

func (m *queueMetric) Describe(out chan<- *prometheus.Desc) {
	out <- m.jobs
	out <- m.age
}

func (m *queueMetric) Collect(out chan<- prometheus.Metric) { m.collect(out, m.current()) }

func (m *queueMetric) collect(out chan<- prometheus.Metric, queues []kv.QueueStatus) {
	for _, q := range queues {
		states := map[string]uint64{"waiting": q.Waiting, "delayed": q.Delayed, "taken": q.Taken, "dead": q.Dead}
		for state, n := range states {
			out <- prometheus.MustNewConstMetric(m.jobs, prometheus.GaugeValue, float64(n), queueLabel(q.Name), state)
		}
		out <- prometheus.MustNewConstMetric(m.age, prometheus.GaugeValue, q.OldestAge.Seconds(), queueLabel(q.Name))
	}
}

// queueTotals is a queueMetric that sums all queues up.
type queueTotals struct{ *queueMetric }

func (t queueTotals) Collect(out chan<- prometheus.Metric) {
	if queues := t.current(); len(queues) > 0 {
		t.collect(out, []kv.QueueStatus{sumQueues(kv.QueueStatus{Name: allQueues}, queues)})
	}
}

// openMetrics returns the metrics for ports that need no token. They name no queue, because that is a part of its keys.
func (n *Node) openMetrics() prometheus.Gatherer {
	totals := prometheus.NewRegistry()
	totals.MustRegister(queueTotals{n.queueMetric})
	ofQueues := func(f *dto.MetricFamily) bool { return strings.HasPrefix(f.GetName(), "sett_queue_") }
	return prometheus.Gatherers{totals, prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		all, err := n.metrics.registry.Gather()
		return slices.DeleteFunc(all, ofQueues), err
	})}
}

// queueLabel quotes a name that is not UTF-8, and one that could be taken for such a quoted name.
func queueLabel(name string) string {
	if !utf8.ValidString(name) || name[0] == '"' {
		return strconv.Quote(name)
	}
	return name
}

// current returns the newest count, and begins another one if that is due.
func (m *queueMetric) current() []kv.QueueStatus {
	_, leads := m.n.consensus.Ready()
	m.mu.Lock()
	defer m.mu.Unlock()
	if !leads {
		m.queues, m.due = nil, time.Time{}
		return nil
	}
	if m.counting == nil && time.Now().After(m.due) {
		m.counting = make(chan struct{})
		m.wanted <- struct{}{}
	}
	if done := m.counting; done != nil {
		m.mu.Unlock()
		select {
		case <-done:
		case <-time.After(queueCountWait):
		}
		m.mu.Lock()
	}
	return m.queues
}

// run makes the counts that scrapes want, until ctx ends.
func (m *queueMetric) run(ctx context.Context) {
	for {
		select {
		case <-m.wanted:
			m.count(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// count replaces m.queues. After an error there are no gauges, because old ones could look healthy.
func (m *queueMetric) count(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, queueCountTimeout)
	defer cancel()
	began := time.Now()
	queues, err := m.read(ctx)
	if err != nil {
		m.n.log.Debug("the jobs of the queues could not be counted", "error", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	close(m.counting)
	m.queues, m.counting = queues, nil
	m.due = time.Now().Add(max(queueCountAge, queueCountRest*time.Since(began)))
}

func (m *queueMetric) read(ctx context.Context) (queues []kv.QueueStatus, err error) {
	for q := (kv.QueuesQuery{Limit: kv.MaxQueuesLimit}); ; {
		page, _, err := m.n.fsm.Queues(ctx, q, func(string) bool { return true })
		if err != nil {
			return nil, err
		}
		queues = boundQueues(append(queues, page.Queues...))
		if !page.More {
			return queues, nil
		}
		q.After = page.Queues[len(page.Queues)-1].Name
	}
}

// boundQueues keeps the gaugedQueues queues with the most dead jobs, and then with the oldest ones. It adds the others
// to otherQueues, so that the alerts still fire for them.
func boundQueues(queues []kv.QueueStatus) []kv.QueueStatus {
	if len(queues) <= gaugedQueues {
		return queues
	}
	others := kv.QueueStatus{Name: otherQueues}
	if i := slices.IndexFunc(queues, func(q kv.QueueStatus) bool { return q.Name == otherQueues }); i >= 0 {
		others = queues[i]
		queues = slices.Delete(queues, i, i+1)
	}
	slices.SortStableFunc(queues, func(a, b kv.QueueStatus) int {
		return cmp.Or(cmp.Compare(b.Dead, a.Dead), cmp.Compare(b.OldestAge, a.OldestAge))
	})
	return append(queues[:gaugedQueues], sumQueues(others, queues[gaugedQueues:]))
}

func sumQueues(sum kv.QueueStatus, queues []kv.QueueStatus) kv.QueueStatus {
	for _, q := range queues {
		sum.Waiting += q.Waiting
		sum.Delayed += q.Delayed
		sum.Taken += q.Taken
		sum.Dead += q.Dead
		sum.OldestAge = max(sum.OldestAge, q.OldestAge)
	}
	return sum
}
