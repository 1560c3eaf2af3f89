package fsm

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/kv"
)

// directories counts what the directories of a data set hold. A commit stores the counters that have changed. Those in
// memory are as after the last command.
type directories struct {
	set     dataset
	known   map[string]*counter
	size    int        // of the names in known, in bytes
	changed []*counter // since the last commit
	pending int        // size of the changed counters in the store, in bytes
}

type counter struct {
	name        string
	keys, bytes uint64
	stored      bool // the data store has the counter
	changed     bool
}

const (
	// counterBytes estimates the size of a counter in the data store, without its name.
	counterBytes = 40
	// maxCounters is the size of the known counters at which a commit forgets them.
	maxCounters = 1 << 20
)

// cost estimates the size of the counter in the data store in bytes.
func (c *counter) cost() uint64 { return uint64(len(c.name)) + counterBytes }

func (d dataset) counterKey(directory string) []byte {
	return append(d.key(spaceCounters, len(directory)), directory...)
}

func (c *counter) encode() []byte {
	return binary.AppendUvarint(binary.AppendUvarint(make([]byte, 0, 16), c.keys), c.bytes)
}

func (c *counter) decode(v []byte) error {
	d := decoder{b: v}
	c.keys, c.bytes = d.uvarint(), d.uvarint()
	if err := d.end(); err != nil {
		return corrupt(err, "the counter of the directory %q cannot be read", c.name)
	}
	return nil
}

// at returns the counter of a directory.
func (ds *directories) at(r *engine.Reader, name string) (*counter, error) {
	if c := ds.known[name]; c != nil {
		return c, nil
	}
	c := &counter{name: strings.Clone(name)} // name may be a part of a long key
	v, found, err := r.Get(ds.set.counterKey(name))
	if err == nil && found {
		c.stored = true
		err = c.decode(v)
	}
	if err != nil {
		return nil, err
	}
	return ds.remember(c), nil
}

func (ds *directories) remember(c *counter) *counter {
	if ds.known == nil {
		ds.known = map[string]*counter{}
	}
	ds.known[c.name] = c
	ds.size += int(c.cost())
	return c
}

// count changes the counters of a key's directories when the record old is replaced by cur. Either may be nil. r reads the
// last commit.
func (ds *directories) count(r *engine.Reader, key string, old, cur *record) error {
	keys, bytes := difference(key, old, cur)
	if keys == 0 && bytes == 0 {
		return nil
	}
	// If a directory holds no other key than this one, its subdirectories on the key's path have the same counts. Their
	// counters need not be read then.
	var above counter
	own, alone := uint64(0), false
	if old != nil {
		own = 1
	}
	for name := range kv.Directories(key) {
		if alone && ds.known[name] == nil {
			ds.remember(&counter{name: strings.Clone(name), keys: own, bytes: above.bytes, stored: own > 0})
		}
		c, err := ds.at(r, name)
		if err != nil {
			return err
		}
		above, alone = *c, c.keys == own
		c.keys += keys
		c.bytes += bytes
		if !c.changed {
			c.changed = true
			ds.changed = append(ds.changed, c)
			ds.pending += int(c.cost())
		}
	}
	return nil
}

// difference returns what must be added to the counters when old is replaced by cur. It may wrap around.
func difference(key string, old, cur *record) (keys, bytes uint64) {
	if old != nil {
		keys--
		bytes -= uint64(len(key)) + old.size
	}
	if cur != nil {
		keys++
		bytes += uint64(len(key)) + cur.size
	}
	return keys, bytes
}

// write adds the changed counters to the transaction w. It returns by how many bytes all counters take more in the store.
// The result may wrap around.
func (ds *directories) write(w *engine.Writer) (more uint64) {
	for _, c := range ds.changed {
		more += ds.writeCounter(w, c)
	}
	ds.changed, ds.pending = nil, 0
	if ds.size > maxCounters {
		*ds = directories{set: ds.set}
	}
	return more
}

// writeBefore is like write for the directories whose keys all precede key, and forgets them. Nothing may read or
// change them before the commit.
func (ds *directories) writeBefore(w *engine.Writer, key string) (more uint64) {
	ds.changed = slices.DeleteFunc(ds.changed, func(c *counter) bool {
		if c.name > key || strings.HasPrefix(key, c.name) {
			return false
		}
		more += ds.writeCounter(w, c)
		delete(ds.known, c.name)
		ds.size -= int(c.cost())
		return true
	})
	return more
}

func (ds *directories) writeCounter(w *engine.Writer, c *counter) (more uint64) {
	switch {
	case c.keys > 0:
		w.Set(ds.set.counterKey(c.name), c.encode())
		if !c.stored {
			more += c.cost()
		}
	case c.stored:
		w.Delete(ds.set.counterKey(c.name))
		more -= c.cost()
	}
	c.stored, c.changed = c.keys > 0, false
	return more
}

// Usage returns what the directories of q hold. next is the first directory that the limit has left out, or "". rev is the
// revision of the result.
func (f *FSM) Usage(q kv.UsageQuery) (list []kv.Usage, next string, rev kv.Revision, err error) {
	im, err := f.read()
	if err != nil {
		return nil, "", 0, err
	}
	defer im.close()
	set, quotas := im.state.set, f.pub.Load().quotas
	bounds := engine.ScanOptions{Start: set.counterKey(max(q.Directory, q.From)), End: set.end(spaceCounters)}
	if end := kv.PrefixEnd(q.Directory); end != "" {
		bounds.End = set.counterKey(end)
	}
	deepest := strings.Count(q.Directory, "/") + q.Depth
	it := im.r.Scan(bounds)
	defer it.Close()
	for it.Next() {
		_, rest := splitKey(it.Key())
		c := counter{name: string(rest)}
		if shown := ancestor(c.name, deepest); shown != c.name {
			if shown == "" {
				break // it contains all directories
			}
			it.Seek(set.counterKey(kv.PrefixEnd(shown)))
			continue
		}
		if err := c.decode(it.Value()); err != nil {
			return nil, "", 0, f.failIfCorrupt(err)
		}
		if len(list) == q.Limit {
			return list, c.name, im.rev, nil
		}
		list = append(list, kv.Usage{Directory: c.name, Keys: c.keys, Bytes: c.bytes, Quota: quotas[c.name]})
	}
	return list, "", im.rev, f.failIfCorrupt(it.Err())
}

// ancestor returns the directory above name that has the given number of slashes, or name if it has no more.
func ancestor(name string, slashes int) string {
	end := 0
	for range slashes {
		i := strings.IndexByte(name[end:], '/')
		if i < 0 {
			return name
		}
		end += i + 1
	}
	return name[:end]
}

func (c *counter) String() string { return fmt.Sprintf("%d keys, %d bytes", c.keys, c.bytes) }
