package fsm

import (
	"errors"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

const (
	// metaCrowded lists the last queues that were found with crowdedKeys claims or delays. It needs the fourth feature
	// level. A node fills takenRanges for them when it opens its data, and as jobs are written, so that no take need
	// pass their jobs.
	metaCrowded = "crowded"
	crowdedKeys = 256
)

// isSample selects one in 256 numbers. It hashes them, so that no regular load avoids it.
func isSample(n uint64) bool {
	const goldenRatio = 0x9e3779b97f4a7c15
	return n*goldenRatio>>56 == 0
}

// noteDelay is called for each new key in the directory of delays. One in 256 counts that directory in v.
func (b *batch) noteDelay(v *view, queue, id string) error {
	hash := uint64(crc32.ChecksumIEEE([]byte(id)))
	if b.f.state.Level >= feature.Delays && isSample(hash) && kv.CheckQueue(queue) == nil {
		return b.noteCrowded(v, queue, jobkey.Idle)
	}
	return nil
}

// noteCrowded lists a queue if one of its directories has many keys in v.
func (b *batch) noteCrowded(v *view, queue, directory string) error {
	m := b.f.metadata
	if slices.Contains(m.crowded, queue) {
		return nil
	}
	if many, err := v.hasKeys(kv.PrefixRange(queue+directory), crowdedKeys); !many || err != nil {
		return err
	}
	m.crowded = appendLast(m.crowded, strings.Clone(queue), jobkey.MaxCrowded)
	b.set(metaCrowded, command.AppendNames(nil, m.crowded))
	return nil
}

// learnTaken replaces f.taken by the jobs of the crowded queues that have a claim or a delay in im.
func (f *FSM) learnTaken(im *mvcc.Image) {
	f.taken = takenRanges{}
	for _, queue := range f.metadata.crowded {
		f.taken.learn(im, queue)
	}
}

var errTakenFull = errors.New("the cache of taken jobs is full")

// learn adds the ranges of a queue of which c knows nothing. It stops at a read that fails, and leaves that error to
// the take that needs the key.
func (c *takenRanges) learn(im *mvcc.Image, queue string) {
	var first, last string
	jobs := 0
	endRange := func() error {
		if jobs >= longRange || jobs > 0 && c.bytes < maxTakenBytes/2 {
			c.add(kv.Range{Start: queue + jobkey.Jobs + first, End: queue + jobkey.Jobs + last + "\x00"})
		}
		jobs = 0
		if c.bytes > maxTakenBytes {
			return errTakenFull
		}
		return nil
	}
	err := im.EachJob(queue, func(id string, _ *mvcc.Record, s mvcc.JobState) error {
		if s == mvcc.JobFree {
			return endRange()
		}
		if jobs == 0 {
			first = id
		}
		jobs, last = jobs+1, id
		return nil
	})
	if err == nil {
		_ = endRange()
	}
}
