package gate

import (
	"context"
	"fmt"

	"github.com/settkv/sett/kv"
)

// CountJobs returns the status of a queue without holders and dead jobs, and the revision that it describes.
func (s Session) CountJobs(ctx context.Context, queue string) (status kv.QueueStatus, rev kv.Revision, err error) {
	err = s.read(queue, kv.CheckQueue(queue), func() error {
		status, rev, err = s.c.replica.CountJobs(s.c.bound(ctx), queue, &s.c.Trace)
		s.c.Revision = rev
		return err
	})
	return status, rev, err
}

// Queues returns a page of the queues that have jobs.
func (s Session) Queues(ctx context.Context, q kv.QueuesQuery) (list kv.QueueList, err error) {
	invalid := require(q.Limit >= 1 && q.Limit <= kv.MaxQueuesLimit,
		fmt.Sprintf("the limit is 1 to %d", kv.MaxQueuesLimit))
	err = s.read(q.Prefix, invalid, func() error {
		list, s.c.Revision, err = s.c.replica.Queues(s.c.bound(ctx), q, &s.c.Trace)
		return err
	})
	return list, err
}
