package mvcc

import (
	"cmp"
	"context"
	"strings"

	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

// CountsQueue reports whether the directories of a queue always have counters.
func CountsQueue(queue string) bool {
	return len(queue)+len(jobkey.Jobs) <= kv.MaxDirectoryBytes && strings.Count(queue, "/")+2 <= kv.MaxDirectoryLevels
}

// EachCountedQueue calls visit with the names of the counted queues that have jobs or dead jobs among keys, in the
// order of their keys, until it returns false. It reads the counters of all directories among keys.
func (im *Image) EachCountedQueue(ctx context.Context, keys kv.Range, visit func(queue string) bool) error {
	set := im.State.Set
	bounds := engine.ScanOptions{Start: set.CounterKey(keys.Start), End: set.end(SpaceCounters), KeysOnly: true}
	if keys.End != "" {
		if keys.Start >= keys.End {
			return nil
		}
		bounds.End = set.CounterKey(keys.End)
	}
	it := im.Reader.Scan(bounds)
	defer it.Close()
	for last := ""; it.Next(); {
		if err := ctx.Err(); err != nil {
			return err
		}
		_, name := SplitKey(it.Key())
		queue, directory, rest := jobkey.Split(string(name))
		hasJobs := rest == "" && (directory == jobkey.Jobs || directory == jobkey.Dead)
		if !hasJobs || queue == last || !CountsQueue(queue) || kv.CheckQueue(queue) != nil {
			continue
		}
		last = queue
		if !visit(queue) {
			break
		}
	}
	return it.Err()
}

// CountKeys returns the number of keys in a directory of a queue, at the newest revision.
func (im *Image) CountKeys(ctx context.Context, queue, directory string) (n uint64, err error) {
	if CountsQueue(queue) {
		c, err := (&Directories{Set: im.State.Set}).At(im.Reader, queue+directory)
		if err != nil {
			return 0, err
		}
		return c.Keys, nil
	}
	start, end := im.State.Set.currentRange(kv.PrefixRange(queue + directory))
	it := im.Reader.Scan(engine.ScanOptions{Start: start, End: end, KeysOnly: true})
	defer it.Close()
	for ctx.Err() == nil && it.Next() {
		n++
	}
	return n, cmp.Or(it.Err(), ctx.Err())
}

// EachKey calls visit with up to n keys of the newest revision, beginning at from. next is the key after them.
func (im *Image) EachKey(from string, n int, visit func(key string)) (next string, more bool, err error) {
	start, end := im.State.Set.currentRange(kv.Range{Start: from})
	it := im.Reader.Scan(engine.ScanOptions{Start: start, End: end, KeysOnly: true})
	defer it.Close()
	for prefix := len(start) - len(from); it.Next(); n-- {
		key := string(it.Key()[prefix:])
		if n == 0 {
			return key, true, nil
		}
		visit(key)
	}
	return "", false, it.Err()
}
