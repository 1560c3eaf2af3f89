package bench

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// controllers is the number of concurrent writers of most rows.
const controllers = 48

// each calls f with the numbers below n, from so many goroutines.
func (t *trial) each(n, workers int, f func(c etcdClient, i int)) {
	var claimed atomic.Int64
	var wg sync.WaitGroup
	for range min(n, workers) {
		wg.Go(func() {
			for i := int(claimed.Add(1)) - 1; i < n; i = int(claimed.Add(1)) - 1 {
				f(t.client(i), i)
			}
		})
	}
	wg.Wait()
	t.must(nil)
}

// paced is like each, at so many calls a second. It makes more than n calls if LatencySpan needs that.
func (t *trial) paced(n, perSecond int, f func(c etcdClient, i int)) (calls int, took time.Duration) {
	n = max(n, 1+int(t.LatencySpan.Seconds()*float64(perSecond)))
	began := time.Now()
	t.each(n, controllers, func(c etcdClient, i int) {
		t.sleep(time.Until(dueAt(began, i, perSecond)))
		f(c, i)
	})
	return n, time.Since(began)
}

func dueAt(began time.Time, i, perSecond int) time.Time {
	return began.Add(time.Duration(float64(i) / float64(perSecond) * float64(time.Second)))
}

// writes measures a row of n calls of f. It makes the calls even if the row is not wanted, because later rows need the data.
func (t *trial) writes(name string, n, workers int, f func(c etcdClient, i int)) (took time.Duration) {
	began := time.Now()
	t.each(n, workers, f)
	took = time.Since(began)
	t.report(name, rate(n, took))
	t.settle()
	return took
}

// repeat measures a row in which so many goroutines call f again and again, if the row is wanted.
func (t *trial) repeat(name string, workers int, f func(c etcdClient, i int)) {
	if t.wants(name) {
		t.report(name, rate(t.loop(workers, t.span(), f)))
	}
}

// loop calls f from so many goroutines for the span, and at least once from each.
func (t *trial) loop(workers int, span time.Duration, f func(c etcdClient, i int)) (calls int, took time.Duration) {
	var claimed atomic.Int64
	began := time.Now()
	t.each(workers, workers, func(etcdClient, int) {
		for again := true; again; again = time.Since(began) < span {
			i := int(claimed.Add(1)) - 1
			f(t.client(i), i)
		}
	})
	return int(claimed.Load()), time.Since(began)
}

// span returns the length of a row that has no fixed number of requests.
func (t *trial) span() time.Duration { return cmp.Or(t.Duration, 1500*time.Millisecond) }

// wants reports whether any of the rows is to be measured.
func (t *trial) wants(names ...string) bool {
	return slices.ContainsFunc(t.rows, func(r rowInfo) bool { return slices.Contains(names, r.name) })
}

// report passes the figures of a row on, if the row is wanted.
func (t *trial) report(name string, figures KubeRow) {
	for _, r := range t.rows {
		if r.name == name {
			figures.Name, figures.Work, figures.Note = t.load+"/"+name, r.work, t.note
			t.Report(figures)
		}
	}
}

func rate(ops int, took time.Duration) KubeRow {
	return KubeRow{Ops: int64(ops), PerSecond: float64(ops) / max(took, 1).Seconds()}
}

func latencies(h *Histogram, took time.Duration) KubeRow {
	r := rate(int(h.Count()), took)
	ms := func(q float64) float64 { return float64(h.Quantile(q).Microseconds()) / 1000 }
	r.P50, r.P99 = ms(0.5), ms(0.99)
	r.Max = ms(1)
	return r
}
