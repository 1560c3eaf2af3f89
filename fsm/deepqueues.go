package fsm

// A queue is deep if its directories have no counters, so a list of queues would not find it. The metadata names these
// queues from the fifth feature level on. A write adds its queue. Those of an upgraded cluster come from one search by
// the leader, because a search within a command would hold all writes.

import (
	"cmp"
	"context"
	"maps"
	"strings"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

const (
	// metaDeepQueues has an entry for each deep queue. The value is its place in the order of their addition.
	metaDeepQueues = "queue/"
	maxDeepQueues  = 1024
	// metaUnlisted exists from the rise of the feature level until the search has ended.
	metaUnlisted = "queues-unlisted"
)

// holdsJobs reports whether the parts of a key are those of a job or a dead job.
func holdsJobs(queue, directory string) bool {
	return (directory == jobkey.Jobs || directory == jobkey.Dead) && kv.CheckQueue(queue) == nil
}

func isDeepQueue(queue, directory string) bool {
	return !mvcc.CountsQueue(queue) && holdsJobs(queue, directory)
}

// noteDeepQueue is called with the parts of a key that is written. If the list is full, its oldest queue leaves it
// until its next write.
func (b *batch) noteDeepQueue(queue, directory string) {
	m := b.f.metadata
	if b.f.state.Level < feature.DeepQueues || m.deepQueues[queue] != 0 || !isDeepQueue(queue, directory) {
		return
	}
	var oldest string
	var newest uint64
	for name, place := range m.deepQueues {
		if oldest == "" || place < m.deepQueues[oldest] {
			oldest = name
		}
		newest = max(newest, place)
	}
	m.deepQueues = maps.Clone(m.deepQueues) // readers hold the old map
	if len(m.deepQueues) >= maxDeepQueues {
		delete(m.deepQueues, oldest)
		b.set(metaDeepQueues+oldest, nil)
	}
	m.deepQueues[strings.Clone(queue)] = newest + 1
	b.set(metaDeepQueues+queue, codec.EncodeJSON(newest+1))
}

// markUnlisted is called before the feature level rises to level.
func (b *batch) markUnlisted(level uint64) {
	if s := &b.f.state; s.Level < feature.DeepQueues && level >= feature.DeepQueues && s.Rev > mvcc.FirstRevision {
		b.f.metadata.unlisted = true
		b.set(metaUnlisted, codec.EncodeJSON(true))
	}
}

// listDeepQueues applies the result of FindDeepQueues. It displaces no queue that a write has added.
func (b *batch) listDeepQueues(queues []string) Result {
	for _, queue := range queues {
		if len(b.f.metadata.deepQueues) < maxDeepQueues {
			b.noteDeepQueue(queue, jobkey.Jobs)
		}
	}
	b.f.metadata.unlisted = false
	b.set(metaUnlisted, nil)
	return Result{}
}

// FindDeepQueues returns the command that lists the deep queues of an upgraded cluster, or nil if none is needed. It
// reads all keys, in pages, so that it holds no old version of the store. It is for this module.
func (rd *Reader) FindDeepQueues(ctx context.Context) (cmd []byte, err error) {
	if !rd.pub.Load().unlisted {
		return nil, nil
	}
	var queues []string
	for from, more := "", true; more && len(queues) < maxDeepQueues; {
		err := rd.reading(func(im *mvcc.Image) (err error) {
			from, more, err = im.EachKey(from, 10_000, func(key string) {
				queue, directory, _ := jobkey.Split(key)
				known := len(queues) > 0 && queues[len(queues)-1] == queue
				if !known && len(queues) < maxDeepQueues && isDeepQueue(queue, directory) {
					queues = append(queues, strings.Clone(queue))
				}
			})
			return err
		})
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
	}
	return command.EncodeDeepQueues(queues), nil
}
