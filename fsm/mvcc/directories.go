package mvcc

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// Directories counts what the directories of a data set hold. A commit stores the counters that have changed. Those in
// memory are as after the last command.
type Directories struct {
	Set     DataSet
	known   map[string]*Counter
	size    int        // of the names in known, in bytes
	changed []*Counter // since the last commit
	Pending int        // size of the changed counters in the store, in bytes
}

// Counter is what a directory holds.
type Counter struct {
	Name        string
	Keys, Bytes uint64
	stored      bool // the data store has the counter
	changed     bool
}

const (
	// CounterBytes estimates the size of a counter in the data store, without its name.
	CounterBytes = 40
	// maxCounters is the size of the known counters at which a commit forgets them.
	maxCounters = 1 << 20
)

// cost estimates the size of the counter in the data store in bytes.
func (c *Counter) cost() uint64 { return uint64(len(c.Name)) + CounterBytes }

// CounterKey returns the key of a directory's counter.
func (d DataSet) CounterKey(directory string) []byte {
	return append(d.key(SpaceCounters, len(directory)), directory...)
}

// Encode returns the stored form of the counter.
func (c *Counter) Encode() []byte {
	return binary.AppendUvarint(binary.AppendUvarint(make([]byte, 0, 16), c.Keys), c.Bytes)
}

// Decode sets the counts from their stored form.
func (c *Counter) Decode(v []byte) error {
	d := codec.Decoder{Buf: v}
	c.Keys, c.Bytes = d.Uvarint(), d.Uvarint()
	if err := d.End(); err != nil {
		return codec.Corrupt(err, "the counter of the directory %q cannot be read", c.Name)
	}
	return nil
}

// At returns the counter of a directory.
func (ds *Directories) At(r *engine.Reader, name string) (*Counter, error) {
	if c := ds.known[name]; c != nil {
		return c, nil
	}
	c := &Counter{Name: strings.Clone(name)} // name may be a part of a long key
	v, found, err := r.Get(ds.Set.CounterKey(name))
	if err == nil && found {
		c.stored = true
		err = c.Decode(v)
	}
	if err != nil {
		return nil, err
	}
	return ds.remember(c), nil
}

func (ds *Directories) remember(c *Counter) *Counter {
	if ds.known == nil {
		ds.known = map[string]*Counter{}
	}
	ds.known[c.Name] = c
	ds.size += int(c.cost())
	return c
}

// Count changes the counters of a key's directories when the record old is replaced by cur. Either may be nil. r reads the
// last commit.
func (ds *Directories) Count(r *engine.Reader, quotas map[string]kv.Quota, key string, old, cur *Record) error {
	keys, bytes := Difference(key, old, cur)
	if keys == 0 && bytes == 0 {
		return nil
	}
	// If a directory holds no other key than this one, its subdirectories on the key's path have the same counts. Their
	// counters need not be read then.
	var above Counter
	own, alone := uint64(0), false
	if old != nil {
		own = 1
	}
	for name := range Counted(key, quotas) {
		if alone && ds.known[name] == nil {
			ds.remember(&Counter{Name: strings.Clone(name), Keys: own, Bytes: above.Bytes, stored: own > 0})
		}
		c, err := ds.At(r, name)
		if err != nil {
			return err
		}
		above, alone = *c, c.Keys == own
		c.Keys += keys
		c.Bytes += bytes
		ds.markChanged(c)
	}
	return nil
}

func (ds *Directories) markChanged(c *Counter) {
	if !c.changed {
		c.changed = true
		ds.changed = append(ds.changed, c)
		ds.Pending += int(c.cost())
	}
}

// Difference returns what must be added to the counters when old is replaced by cur. It may wrap around.
func Difference(key string, old, cur *Record) (keys, bytes uint64) {
	if old != nil {
		keys--
		bytes -= uint64(len(key)) + old.Size
	}
	if cur != nil {
		keys++
		bytes += uint64(len(key)) + cur.Size
	}
	return keys, bytes
}

// Write adds the changed counters to the transaction w. It returns by how many bytes all counters take more in the store.
// The result may wrap around.
func (ds *Directories) Write(w *engine.Writer) (more uint64) {
	for _, c := range ds.changed {
		more += ds.writeCounter(w, c)
	}
	ds.changed, ds.Pending = nil, 0
	if ds.size > maxCounters {
		*ds = Directories{Set: ds.Set}
	}
	return more
}

// WriteBefore is like Write for the directories whose keys all precede key, and forgets them. Nothing may read or
// change them before the commit.
func (ds *Directories) WriteBefore(w *engine.Writer, key string) (more uint64) {
	ds.changed = slices.DeleteFunc(ds.changed, func(c *Counter) bool {
		if c.Name > key || strings.HasPrefix(key, c.Name) {
			return false
		}
		more += ds.writeCounter(w, c)
		delete(ds.known, c.Name)
		ds.size -= int(c.cost())
		return true
	})
	return more
}

func (ds *Directories) writeCounter(w *engine.Writer, c *Counter) (more uint64) {
	switch {
	case c.Keys > 0:
		w.Set(ds.Set.CounterKey(c.Name), c.Encode())
		if !c.stored {
			more += c.cost()
		}
	case c.stored:
		w.Delete(ds.Set.CounterKey(c.Name))
		more -= c.cost()
	}
	c.stored, c.changed = c.Keys > 0, false
	return more
}

// Usage returns what the directories of q hold, and the first one that the limit has left out. It has deep directories only if
// those are all that is below that of q, and have at most MaxDeepKeys keys.
func (im *Image) Usage(q request.UsageQuery, quotas map[string]kv.Quota) (list []kv.Usage, next string, err error) {
	set := im.State.Set
	if Deep(q.Directory + "/") {
		c, err := (&Directories{Set: set}).At(im.Reader, q.Directory)
		if err != nil {
			return nil, "", err
		}
		if Deep(q.Directory) && !c.stored || q.Depth > 0 && c.Keys <= MaxDeepKeys {
			return im.ReadUsage(q, quotas, MaxDeepKeys)
		}
	}
	bounds := engine.ScanOptions{Start: set.CounterKey(max(q.Directory, q.From)), End: set.end(SpaceCounters)}
	if end := kv.PrefixEnd(q.Directory); end != "" {
		bounds.End = set.CounterKey(end)
	}
	own := strings.Count(q.Directory, "/")
	deepest := max(own, min(own+q.Depth, kv.MaxDirectoryLevels))
	it := im.Reader.Scan(bounds)
	defer it.Close()
	for it.Next() {
		_, rest := SplitKey(it.Key())
		c := Counter{Name: string(rest)}
		if shown := ancestor(c.Name, deepest); shown != c.Name {
			if shown == "" {
				break // it contains all directories
			}
			it.Seek(set.CounterKey(kv.PrefixEnd(shown)))
			continue
		}
		if err := c.Decode(it.Value()); err != nil {
			return nil, "", err
		}
		if len(list) == q.Limit {
			return list, c.Name, nil
		}
		list = append(list, kv.Usage{Directory: c.Name, Keys: c.Keys, Bytes: c.Bytes, Quota: quotas[c.Name]})
	}
	return list, "", it.Err()
}

// ancestor returns the directory above name that has the given number of slashes, or name if it has no more.
func ancestor(name string, slashes int) string {
	for level, directory := range levels(name) {
		if level == slashes {
			return directory
		}
	}
	return name
}

func (c *Counter) String() string { return fmt.Sprintf("%d keys, %d bytes", c.Keys, c.Bytes) }
