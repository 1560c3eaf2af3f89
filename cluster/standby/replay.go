package standby

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// A batch ends with the revision that fills batchBytes. queueBytes bounds all revisions that were read and are not
	// replayed yet; a bigger revision waits until it is alone.
	batchBytes = 1 << 20
	queueBytes = 8 << 20
	// entryBytes is the cost of a revision or an entry without its content.
	entryBytes = 256
	// queueLength is the number of the smallest revisions in a batch.
	queueLength = batchBytes / entryBytes
)

func entrySize(e *kv.BackupEntry) int64 {
	return int64(entryBytes + len(e.Item.Key) + len(e.Item.Value) + len(e.Item.ContentType))
}

func weight(r role.Revision) int64 {
	n := int64(entryBytes)
	for i := range r.Changes {
		n += entrySize(&r.Changes[i])
	}
	return min(n, queueBytes)
}

// readHead measures the lag. It fails if the source gets no writes.
func (j *job) readHead(ctx context.Context) error {
	phase, err := j.measure(ctx)
	if err == nil && phase == kv.StandbyFollowing {
		return errors.New("the source is a standby too; if it follows this cluster, no cluster takes writes: " +
			"run sett standby switch --force at one of them")
	}
	return err
}

// measure records the source's head, and notices a source that is behind the standby.
//
// Invariant (lag from the writer): only a response of the cluster that takes writes lowers a lag.
func (j *job) measure(ctx context.Context) (kv.StandbyPhase, error) {
	asked, own := time.Now(), j.revision() // first, because the standby may pass an older response
	head, err := j.src.Head(ctx)
	if err != nil {
		return head.Phase, j.noteLockout(err)
	}
	j.view.sawRevision(head.Revision)
	switch {
	case j.rec.Stopped != "":
	case head.Revision < own:
		err = j.wentBack("it was at revision %d after the standby had reached %d", head.Revision, own)
	case head.Phase == kv.StandbyNone:
		j.view.sawHead(asked, head.Revision, own)
	}
	return head.Phase, err
}

// follow keeps the setup and the keys current. It returns only with an error.
//
// Invariant (as closed as the source): no key arrives before the setup, or while the setup can't be copied.
func (j *job) follow(ctx context.Context) error {
	if _, err := j.measure(ctx); err != nil {
		return err
	}
	if err := j.mirrorSetup(ctx); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		for wait.For(ctx, mirrorPause) {
			if err := j.mirrorSetup(ctx); err != nil {
				return err
			}
		}
		return ctx.Err()
	})
	g.Go(func() error { return j.followKeys(ctx) })
	return g.Wait()
}

func (j *job) followKeys(ctx context.Context) error {
	if !j.rec.Copied || j.rec.Recopy {
		if verdict := j.learnMembers(ctx); verdict != nil { // so that any of them can supply the copy
			return verdict
		}
		return j.copy(ctx, "")
	}
	if j.view.lag(j.rec, j.revision()) <= switchLag { // an idle source has no revision whose replay would end a problem
		j.view.report(taskData, nil)
	}
	err := j.replay(ctx, math.MaxInt64)
	if errors.Is(err, role.ErrGap) {
		return j.bridge(ctx, err)
	}
	return err
}

// replay applies the source's revisions until the store has reached last. It reads on while a batch is replicated.
func (j *job) replay(ctx context.Context, last kv.Revision) error {
	if j.revision() >= last {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	queue, space := make(chan role.Revision, queueLength), semaphore.NewWeighted(queueBytes)
	var reading errgroup.Group
	defer func() {
		cancel()
		_ = reading.Wait() // its error counts only after the last revision in the queue
	}()
	reading.Go(func() error {
		defer close(queue)
		return j.resume(ctx, func(r role.Revision) error {
			j.view.sawRevision(r.Number)
			if err := space.Acquire(ctx, weight(r)); err != nil {
				return err
			}
			select {
			case queue <- r:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	})
	for first := range queue {
		batch, size := []role.Revision{first}, weight(first)
		for size < batchBytes && len(queue) > 0 {
			r := <-queue
			batch, size = append(batch, r), size+weight(r)
		}
		if err := j.apply(ctx, batch); err != nil || batch[len(batch)-1].Number >= last {
			return err
		}
		space.Release(size)
		j.view.report(taskData, nil)
	}
	return reading.Wait()
}

func (j *job) apply(ctx context.Context, batch []role.Revision) error {
	if slices.ContainsFunc(batch, func(r role.Revision) bool { return r.NewSetup }) {
		if err := j.mirrorSetup(ctx); err != nil {
			return err
		}
	}
	return j.store.Replay(ctx, j.rec.Version, batch)
}
