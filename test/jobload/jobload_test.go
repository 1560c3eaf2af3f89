package jobload

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// memoryQueue takes 100 ms for a job. It stores so many copies of the first job, and claims to keep so many jobs.
type memoryQueue struct {
	copies, kept int
	jobs         chan []byte
	begun        atomic.Bool
}

func (q *memoryQueue) Add(_ context.Context, job []byte) error {
	copies := q.copies
	if q.begun.Swap(true) {
		copies = 1
	}
	for range copies {
		q.jobs <- job
	}
	return nil
}

func (q *memoryQueue) Work(ctx context.Context) ([]byte, error) {
	<-time.After(100 * time.Millisecond)
	select {
	case job := <-q.jobs:
		return job, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (q *memoryQueue) Len(context.Context) (int, error) { return q.kept, nil }

func TestOnlyACorrectQueueGetsARate(t *testing.T) {
	for want, q := range map[string]*memoryQueue{
		"640 <nil>":        {copies: 1},
		"not finished":     {copies: 0},
		"finished twice":   {copies: 2},
		"still has 3 jobs": {copies: 1, kept: 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			q.jobs = make(chan []byte, 3*Workers)
			rate, err := Run(t.Context(), []Queue{q}, time.Second)
			if got := fmt.Sprintf("%.0f %v", rate, err); !strings.Contains(got, want) {
				t.Errorf("got %s, want %s", got, want)
			}
		})
	}
}
