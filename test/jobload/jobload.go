package jobload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// Workers is the number of workers, and also that of the producers.
	Workers = 64
	// Timeout is the time for which a worker may have a job, and for which a run waits for its last jobs.
	Timeout  = time.Minute
	jobBytes = 256
)

// Queue is a connection to a work queue. Its methods are called concurrently, and must return when ctx ends.
type Queue interface {
	// Add returns when the job is durable.
	Add(ctx context.Context, job []byte) error
	// Work waits for a job, takes it and finishes it. It returns when the store has confirmed that.
	Work(ctx context.Context) (job []byte, err error)
	// Len returns the number of jobs that the store still has.
	Len(ctx context.Context) (int, error)
}

// Run adds jobs to an empty queue for a span, after a warm-up of a quarter of that. It returns the jobs a second until
// the last one is finished. The producers and workers share the connections.
func Run(ctx context.Context, conns []Queue, span time.Duration) (perSecond float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*span+Timeout)
	defer cancel()
	if _, err := flow(ctx, conns, span/4); err != nil {
		return 0, err
	}
	perSecond, err = flow(ctx, conns, span)
	if err != nil {
		return 0, err
	}
	left, err := conns[0].Len(ctx)
	if err == nil && left > 0 {
		err = fmt.Errorf("the queue still has %d jobs after all were finished", left)
	}
	return perSecond, err
}

// flow runs producers and workers. Each job has a ticket, with which a worker takes any one job. So no worker is left
// waiting at the end, and at most 2*Workers jobs exist: etcd's recipe reads all of them for each attempt.
func flow(ctx context.Context, conns []Queue, span time.Duration) (perSecond float64, err error) {
	var unfinished sync.Map
	var finished atomic.Int64
	var producers sync.WaitGroup
	tickets, began := make(chan struct{}, Workers), time.Now()
	g, ctx := errgroup.WithContext(ctx)
	producers.Add(Workers)
	for i := range Workers {
		q := conns[i%len(conns)]
		g.Go(func() error {
			defer producers.Done()
			for again := true; again; again = time.Since(began) < span {
				select {
				case tickets <- struct{}{}:
				case <-ctx.Done():
					return ctx.Err()
				}
				job := newJob()
				unfinished.Store(string(job), nil)
				if err := q.Add(ctx, job); err != nil {
					return fmt.Errorf("add a job: %w", err)
				}
			}
			return nil
		})
		g.Go(func() error {
			for range tickets {
				job, err := q.Work(ctx)
				if err != nil {
					return fmt.Errorf("a job was not finished: %w", err)
				}
				if _, found := unfinished.LoadAndDelete(string(job)); !found {
					return fmt.Errorf("the job %.20q was finished twice, or never added", job)
				}
				finished.Add(1)
			}
			return nil
		})
	}
	producers.Wait()
	close(tickets)
	err = g.Wait()
	return float64(finished.Load()) / time.Since(began).Seconds(), err
}

// newJob returns random letters.
func newJob() []byte {
	job := make([]byte, jobBytes)
	for i := range job {
		job[i] = 'a' + rand.N[byte](26)
	}
	return job
}
