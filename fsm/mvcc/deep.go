package mvcc

import (
	"iter"
	"strings"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// A deep directory has more than kv.MaxDirectoryLevels slashes. It has a counter only while it has a quota. Otherwise its usage
// comes from reading its records.

// MaxDeepKeys bounds the records that are read for the usage of deep directories.
const MaxDeepKeys = 1_000_000

// Deep reports whether a directory is deep.
func Deep(directory string) bool { return strings.Count(directory, "/") > kv.MaxDirectoryLevels }

// Counted returns the directories of a key that have a counter, the shortest first.
func Counted(key string, quotas map[string]kv.Quota) iter.Seq[string] {
	return func(yield func(string) bool) {
		for level, name := range levels(key) {
			deep := level > kv.MaxDirectoryLevels
			if deep && len(quotas) == 0 || (!deep || quotas[name] != kv.Quota{}) && !yield(name) {
				return
			}
		}
	}
}

// levels returns all directories of a key with the numbers of their slashes, the shortest first.
func levels(key string) iter.Seq2[int, string] {
	key = key[:min(len(key), kv.MaxDirectoryBytes)]
	return func(yield func(int, string) bool) {
		for end, level := 0, 0; yield(level, key[:end]); level++ {
			i := strings.IndexByte(key[end:], '/')
			if i < 0 {
				return
			}
			end += i + 1
		}
	}
}

// ReadUsage is like Usage, but reads the records. It returns too-large after maxKeys of them.
func (im *Image) ReadUsage(q request.UsageQuery, quotas map[string]kv.Quota, maxKeys int) (list []kv.Usage, next string, err error) {
	start, end := im.State.Set.currentRange(kv.Range{Start: max(q.Directory, q.From), End: kv.PrefixEnd(q.Directory)})
	it := im.Reader.Scan(engine.ScanOptions{Start: start, End: end})
	defer it.Close()
	deepest, listed := strings.Count(q.Directory, "/")+q.Depth, map[string]int{}
	var rec *Record
	for n := 1; it.Next(); n++ {
		if n > maxKeys {
			return nil, "", kv.NotApplied(kv.CodeTooLarge, "the directory %.200q has more than %d keys, too many to count at once; use a directory with at most %d slashes",
				q.Directory, maxKeys, kv.MaxDirectoryLevels)
		}
		if rec, err = im.decodeInto(rec, it.Value()); err != nil {
			return nil, "", err
		}
		_, key := SplitKey(it.Key())
		for level, name := range levels(string(key[:min(len(key), kv.MaxDirectoryBytes)])) {
			i, ok := listed[name]
			switch {
			case ok:
			case level > deepest || name < max(q.Directory, q.From) || next != "":
				continue
			case len(list) == q.Limit:
				next = name
				continue
			default:
				i, list = len(list), append(list, kv.Usage{Directory: name, Quota: quotas[name]})
				listed[name] = i
			}
			list[i].Keys++
			list[i].Bytes += uint64(len(key)) + rec.Size
		}
	}
	return list, next, it.Err()
}

// Reset sets the counter of a deep directory that gets or loses its quota. A counter without keys is not stored.
func (ds *Directories) Reset(r *engine.Reader, u kv.Usage) error {
	c, err := ds.At(r, u.Directory)
	if err == nil {
		c.Keys, c.Bytes = u.Keys, u.Bytes
		ds.markChanged(c)
	}
	return err
}
