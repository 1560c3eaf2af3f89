package replica

import (
	"cmp"
	"context"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

// mayCount accepts a caller who may read the jobs, the claims and the dead jobs of a queue.
func (s *Session) mayCount(queue string) error {
	read := func(directory string) error { return s.in(kv.PermissionRead, kv.PrefixRange(queue+directory)) }
	return cmp.Or(read(jobkey.Jobs), read(jobkey.Held), read(jobkey.Dead))
}

// CountJobs returns the status of a queue without holders and dead jobs.
func (s *Session) CountJobs(ctx context.Context, queue string, w *request.Trace) (kv.QueueStatus, kv.Revision, error) {
	allowed := func(s *Session) error { return s.mayCount(queue) }
	if err := s.prepare(ctx, allowed, kv.ReadOptions{}, w); err != nil {
		return kv.QueueStatus{}, 0, err
	}
	status, rev, err := s.r.fsm.CountJobs(ctx, queue)
	if err := cmp.Or(s.recheck(allowed), errCounting(ctx, err)); err != nil {
		return kv.QueueStatus{}, 0, err
	}
	return status, rev, nil
}

// Queues returns a page of the queues whose status the caller may read.
func (s *Session) Queues(ctx context.Context, q kv.QueuesQuery, w *request.Trace) (kv.QueueList, kv.Revision, error) {
	now, err := s.readNow(ctx, w)
	if err != nil {
		return kv.QueueList{}, 0, err
	}
	list, rev, err := s.r.fsm.Queues(ctx, q, func(queue string) bool { return now.mayCount(queue) == nil })
	err = errCounting(ctx, err)
	for i := 0; i < len(list.Queues) && err == nil; i++ {
		err = now.recheck(func(s *Session) error { return s.mayCount(list.Queues[i].Name) })
	}
	if err != nil {
		return kv.QueueList{}, 0, err
	}
	return list, rev, nil
}

// errCounting explains err if ctx has ended.
func errCounting(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return kv.Errorf(kv.CodeTimeout, "counting the jobs took too long; allow more time, or ask for fewer queues")
	}
	return err
}
