// Package delays keeps delayed jobs out of a cluster below feature level 5, which would hand them out at once.
package delays

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/jobkey"
	"github.com/settkv/sett/kv"
)

// maxNotedQueues bounds the memory of a Check.
const maxNotedQueues = 4096

// Check finds delayed jobs among items. A delay alone does not count, because older programs may have keys of their own
// in its directory. The zero value is for a cluster that lacks delays.
type Check struct {
	first map[string]string // by queue: the directory of its jobs or of its delays, whichever came first
	// level, if not nil, asks the cluster for its feature level.
	level func() (uint64, error)
}

// Asking returns a Check that calls describe once if it finds a delayed job. So a bulk load stays a single request.
func Asking(ctx context.Context, describe func(context.Context) (kv.ClusterInfo, error)) *Check {
	return &Check{level: sync.OnceValues(func() (uint64, error) {
		info, err := describe(ctx)
		return info.FeatureLevel, err
	})}
}

// Note takes the next item, and returns an error once a queue has both a job and a running delay.
func (c *Check) Note(it *kv.Item) error {
	queue, directory, _ := jobkey.Split(it.Key)
	if directory != jobkey.Jobs && (directory != jobkey.Idle || !waits(it)) {
		return nil
	}
	switch first, known := c.first[queue]; {
	case !known:
		if c.first == nil || len(c.first) == maxNotedQueues {
			c.first = map[string]string{} // in the order of the keys, the earlier queues have ended
		}
		c.first[strings.Clone(queue)] = strings.Clone(directory)
	case first != directory:
		return c.judge(queue)
	}
	return nil
}

// NoteOps is like Note for the puts among ops.
func (c *Check) NoteOps(ops []kv.Op) error {
	for i := range ops {
		op := &ops[i]
		if op.Kind != kv.OpPut {
			continue
		}
		it := kv.Item{Key: op.Key, Value: op.Value, ExpiresAt: op.ExpiresAt}
		if op.TTL > 0 {
			it.ExpiresAt = time.Now().Add(op.TTL)
		}
		if err := c.Note(&it); err != nil {
			return err
		}
	}
	return nil
}

// judge returns an error for a queue with delayed jobs, unless the cluster is known to keep them waiting.
func (c *Check) judge(queue string) error {
	if c.level == nil {
		return Refusal(queue)
	}
	switch level, err := c.level(); {
	case err != nil:
		return fmt.Errorf("the queue %.256q has delayed jobs, which need feature level 5, and the cluster did not "+
			"tell its level: %w", queue, err)
	case level < feature.Delays:
		return Refusal(queue)
	}
	return nil
}

// Refusal returns the error for a queue with delayed jobs.
func Refusal(queue string) error {
	return kv.NotApplied(kv.CodeConflict, "the queue %.256q has delayed jobs, which a cluster below feature "+
		"level 5 would hand out at once; upgrade the cluster, or copy the data after they are due", queue)
}

// waits reports whether it is empty, and will end. In etcd's format, a lease stands for the expiry.
func waits(it *kv.Item) bool {
	return len(it.Value) == 0 && (it.Lease != 0 || it.ExpiresAt.After(time.Now()))
}

// Checked returns b, which fails at the first delayed job if a cluster of the feature level would not delay it. Only
// the keys in r count.
func Checked(b kv.Backup, r kv.Range, level uint64) kv.Backup {
	if level >= feature.Delays {
		return b
	}
	return &checkedBackup{Backup: b, keys: r}
}

type checkedBackup struct {
	kv.Backup
	keys  kv.Range
	check Check
	err   error
}

func (b *checkedBackup) Next() bool {
	if b.err != nil || !b.Backup.Next() {
		return false
	}
	if e := b.Entry(); !e.Deleted && b.keys.Contains(e.Item.Key) {
		b.err = b.check.Note(&e.Item)
	}
	return b.err == nil
}

func (b *checkedBackup) Err() error { return cmp.Or(b.err, b.Backup.Err()) }
