//go:build linux

package soak

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	queueWorkers, jobAttempts = 4, 3
	jobTTL                    = time.Second
	// A job must wait for certainDelay of its jobDelay. The clocks of two sites may differ by the rest.
	jobDelay, certainDelay = 2 * time.Second, time.Second

	finishedJobs figure = "finished jobs of a queue"
	delayedJobs  figure = "jobs that were released with a delay"
	returnedJobs figure = "jobs that returned to another worker"
	lostJobs     figure = "rejected finishes of jobs that their workers had lost"
)

// workQueue has one producer and unreliable workers. The value of a job is the key of its result.
type workQueue struct {
	crowd
	name  string
	queue client.Queue
	jobs  map[string]*jobRecord // by value; guarded by mu
}

// jobRecord has the responses about one job.
type jobRecord struct {
	id       string // empty unless the add was acknowledged
	attempts []attempt
	// due is the earliest time at which the delay of its add can end.
	due time.Time
}

// attempt is a job in the hands of one worker.
type attempt struct {
	id     string
	fence  kv.Revision
	number uint64
	// released and finished are set if those requests were acknowledged, in this order. unknown is set if the finish
	// may have been applied, and withResult if it also appends a byte to the job's result.
	released, finished, unknown, withResult bool
	// taken is when the worker got the job. due is the earliest end of the delay of an acknowledged release.
	taken, due time.Time
}

// startQueue starts the producer and the workers in wg. They end with ctx.
func (w crowd) startQueue(ctx context.Context, wg *sync.WaitGroup) {
	name := w.prefix + "queue"
	q := &workQueue{w, name, w.sett.Queue(name), map[string]*jobRecord{}}
	w.checks = append(w.checks, q.check)
	wg.Go(func() { q.produce(ctx) })
	for range queueWorkers {
		wg.Go(func() {
			for wait.For(ctx, 100*time.Millisecond) {
				q.work(ctx)
			}
		})
	}
}

// produce retries each add under its idempotency key until it succeeds, and some after that too.
func (q *workQueue) produce(ctx context.Context) {
	for i := 0; wait.For(ctx, 200*time.Millisecond); i += min(1, rand.IntN(5)) {
		value := fmt.Sprint(q.name, "/result/", i)
		q.mu.Lock()
		o := client.JobOptions{IdempotencyKey: value}
		var due time.Time
		if i%3 == 0 {
			o.Delay, due = jobDelay, time.Now().Add(certainDelay)
		}
		job := cmp.Or(q.jobs[value], &jobRecord{due: due})
		q.jobs[value] = job
		q.mu.Unlock()
		q.persist(ctx, func(ctx context.Context) error {
			id, err := q.queue.AddJob(ctx, []byte(value), o)
			job.id = cmp.Or(id, job.id)
			return err
		})
	}
}

// work takes a job, for a time or with a lease that nobody renews. It tries to finish the job even if it has lost it.
func (q *workQueue) work(ctx context.Context) {
	o := client.TakeOptions{TTL: jobTTL, Wait: time.Second, Attempts: jobAttempts}
	if rand.IntN(4) == 0 {
		if l := q.grant(ctx, httpLeases{q.run}, leaseTTL); l != nil {
			o.TTL, o.Lease = 0, kv.LeaseID(l.id)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 3*leaseTTL)
	defer cancel()
	job, err := q.queue.Take(ctx, o)
	if err != nil {
		return
	}
	a := attempt{taken: time.Now()}
	switch rand.IntN(8) {
	case 3:
		a.released = q.queue.ReleaseAfter(ctx, job, jobDelay) == nil
		if a.released {
			a.due = a.taken.Add(certainDelay)
			q.count(delayedJobs)
		}
	case 0:
		wait.For(ctx, about(2*cmp.Or(o.TTL, leaseTTL)))
	case 1, 2:
		a.released = q.queue.Release(ctx, job) == nil
		wait.For(ctx, rand.N(100*time.Millisecond)) // the next worker may have the job, or have finished it
	default:
		wait.For(ctx, rand.N(100*time.Millisecond))
	}
	q.finish(ctx, job, a)
}

// finish tries to finish a job, and records the attempt.
func (q *workQueue) finish(ctx context.Context, job kv.Job, a attempt) {
	a.id, a.fence = job.ID, job.Fence
	a.number, a.withResult = job.Attempt, rand.IntN(3) > 0
	var results []kv.Op
	if a.withResult {
		results = []kv.Op{{Kind: kv.OpAppend, Key: string(job.Value), Value: []byte("x")}}
	}
	switch err := q.queue.Finish(ctx, job, results...); {
	case err == nil:
		a.finished = true
		q.count(finishedJobs)
	case errors.Is(err, client.ErrNotHeld):
		q.count(lostJobs)
	default:
		a.unknown = true
	}
	if job.Attempt > 1 {
		q.count(returnedJobs)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if record := q.jobs[string(job.Value)]; record != nil {
		record.attempts = append(record.attempts, a)
	} else {
		q.violate("the queue %s gave the job %s with the value %q, which nobody has added", q.name, job.ID, job.Value)
	}
}

// drain finishes all free jobs. It returns an error if the queue has others that are not set aside.
func (q *workQueue) drain(ctx context.Context) error {
	for {
		job, err := q.queue.Take(ctx, client.TakeOptions{TTL: leaseTTL, Attempts: jobAttempts})
		if errors.Is(err, client.ErrNoJob) {
			break
		} else if err != nil {
			return err
		}
		q.finish(ctx, job, attempt{taken: time.Now()})
	}
	left, err := q.queue.Status(ctx, 0)
	if err == nil && left.Waiting+left.Delayed+left.Taken > 0 {
		err = fmt.Errorf("no worker gets them: %+v", left)
	}
	return err
}

// check checks that all jobs of a stopped load return, and that each was finished or set aside exactly once.
func (q *workQueue) check(ctx context.Context, _ listing) error {
	var got listing
	err := q.run.await(ctx, "the last jobs of "+q.name, func(ctx context.Context) (err error) {
		if err := q.drain(ctx); err != nil {
			return err
		}
		got, err = q.run.nodes[q.run.pick()].listWith(ctx, "&prefix="+q.name)
		return err
	})
	if err != nil {
		return err
	}
	dead := map[string]int{}
	for key, seen := range got.keys {
		if strings.HasPrefix(key, q.name+"/_dead/") {
			dead[string(seen.Value)]++
		}
	}
	for value, job := range q.jobs {
		results := len(got.keys[value].Value)
		if complaint := cmp.Or(job.checkAttempts(), job.checkEnd(results, dead[value])); complaint != "" {
			return fmt.Errorf("the job for %s %s: %d results, %d set aside, %+v", value, complaint, results, dead[value], *job)
		}
	}
	return nil
}

// checkAttempts returns a complaint unless the workers had the job one after the other.
func (j *jobRecord) checkAttempts() string {
	slices.SortFunc(j.attempts, func(a, b attempt) int { return cmp.Compare(a.fence, b.fence) })
	last := attempt{id: j.id, due: j.due}
	for _, a := range j.attempts {
		switch {
		case last.id != "" && a.id != last.id:
			return "was added twice"
		case a.fence == last.fence:
			return "went to two workers at once"
		case a.taken.Before(last.due):
			return "came before the end of its delay"
		case a.number <= last.number || a.number > jobAttempts:
			return "has a wrong count of attempts"
		case last.finished || a.released && a.finished:
			return "was finished by a worker that had lost it, or returned after its finish"
		}
		last = a
	}
	return ""
}

// checkEnd returns a complaint unless the job has ended once, given the numbers of its results and its dead copies.
func (j *jobRecord) checkEnd(results, dead int) string {
	ends, mayLackEnd := results+dead, j.id == "" && len(j.attempts) == 0
	mayHaveResult := false
	for _, a := range j.attempts {
		switch {
		case a.withResult && a.finished && results == 0:
			return "has lost its result"
		case a.withResult:
			mayHaveResult = mayHaveResult || a.finished || a.unknown
		case a.finished:
			ends++
		case a.unknown:
			mayLackEnd = true
		}
	}
	switch {
	case ends > 1:
		return "has ended twice"
	case ends == 0 && !mayLackEnd:
		return "is lost"
	case results > 0 && !mayHaveResult:
		return "has the result of a rejected finish"
	}
	return ""
}
