// Package delays keeps delayed jobs out of a cluster below feature level 5, which would hand them out at once.
package delays

import (
	"cmp"
	"strings"
	"time"

	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/jobkey"
	"github.com/settkv/sett/kv"
)

// maxNotedQueues bounds the memory of a Check.
const maxNotedQueues = 4096

// Check finds delayed jobs among keys. A delay alone does not count, because older programs may have keys of their own
// in its directory. The zero value is ready for use.
type Check struct {
	first map[string]string // by queue: the directory of its jobs or of its delays, whichever came first
}

// Note takes the next key, and returns an error once a queue has both a job and a delay. waits tells whether the value
// is empty and expires in the future.
func (c *Check) Note(key string, waits bool) error {
	queue, directory, _ := jobkey.Split(key)
	if directory != jobkey.Jobs && (directory != jobkey.Idle || !waits) {
		return nil
	}
	switch first, known := c.first[queue]; {
	case !known:
		if c.first == nil || len(c.first) == maxNotedQueues {
			c.first = map[string]string{} // in the order of the keys, the earlier queues have ended
		}
		c.first[strings.Clone(queue)] = strings.Clone(directory)
	case first != directory:
		return kv.NotApplied(kv.CodeConflict, "the queue %.256q has delayed jobs, which a cluster below feature "+
			"level 5 would hand out at once; upgrade the cluster, or wait until they are due", queue)
	}
	return nil
}

// Checked returns b, which fails at the first delayed job if a cluster of the feature level would not delay it. Only
// the keys in r count.
func Checked(b kv.Backup, r kv.Range, level uint64) kv.Backup {
	if level >= feature.Delays {
		return b
	}
	return &checkedBackup{Backup: b, keys: r, now: time.Now()}
}

type checkedBackup struct {
	kv.Backup
	keys  kv.Range
	now   time.Time
	check Check
	err   error
}

func (b *checkedBackup) Next() bool {
	if b.err != nil || !b.Backup.Next() {
		return false
	}
	if e := b.Entry(); !e.Deleted && b.keys.Contains(e.Item.Key) {
		b.err = b.check.Note(e.Item.Key, len(e.Item.Value) == 0 && e.Item.ExpiresAt.After(b.now))
	}
	return b.err == nil
}

func (b *checkedBackup) Err() error { return cmp.Or(b.err, b.Backup.Err()) }
