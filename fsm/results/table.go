package results

import (
	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// agingWindow is the number of the oldest records that are kept in memory.
const agingWindow = 1000

// Usage is a number of records, and the bytes of their bodies. Their overhead doesn't count: that of many small results would
// leave no space for big ones.
type Usage struct{ Records, Bytes uint64 }

func decodeUsage(b []byte) (Usage, error) {
	d := codec.Decoder{Buf: b}
	return Usage{d.Uvarint(), d.Uvarint()}, d.End()
}

func shareKey(owner string) []byte { return append([]byte{mvcc.SpaceResultShares}, owner...) }

// Table is the stored results, with the changes that are not committed yet. It is not safe for concurrent use.
type Table struct {
	// Limits bounds the table. The limits are constants of the format; tests use smaller ones.
	Limits Usage
	// Pending estimates the bytes that Write would write.
	Pending int

	state   *mvcc.State
	reader  *engine.Reader
	since   uint64 // cluster time; the store contains all records that were decided before
	changes map[command.Hash]change
	shares  map[string]*Usage // of the owners of changes, and of commands
	// aging caches the oldest records, which expire first. While it is empty, no record expires before the cluster time
	// noneBefore, so Forget need not read the index. Both only save work and are not part of the state.
	aging      []aged
	noneBefore uint64
}

// change is a record in the store and the one that replaces it. Either may be nil.
type change struct{ stored, next *Record }

type aged struct {
	decided uint64
	hash    command.Hash
}

// NewTable returns the table of a data store with the state s, whose counters it updates.
func NewTable(s *mvcc.State) *Table {
	return &Table{Limits: Usage{Records: 16 << 20, Bytes: 2 << 30}, state: s}
}

// Begin begins a commit on top of the one that r reads.
func (t *Table) Begin(r *engine.Reader) {
	t.reader, t.since, t.Pending = r, t.state.Clock, 0
	t.changes, t.shares = map[command.Hash]change{}, map[string]*Usage{}
}

// Settle reports whether the changes must be committed before the next command, because one of them may have expired.
// Forget finds expired records only in the store.
func (t *Table) Settle() (commit bool) {
	if len(t.changes) == 0 {
		t.since = t.state.Clock
	}
	return t.state.Clock >= t.since+Keep
}

// get returns the record under h, nil if there is none.
func (t *Table) get(h command.Hash) (*Record, error) {
	if c, ok := t.changes[h]; ok {
		return c.next, nil
	}
	v, found, err := t.reader.Get(Key(h))
	if err != nil || !found {
		return nil, err
	}
	o, err := Decode(v)
	return o, unreadable(err)
}

func unreadable(err error) error { return codec.Corrupt(err, "a stored result cannot be read") }

// body returns the body of the record o under h, which is not open.
func (t *Table) body(h command.Hash, o *Record) ([]byte, error) {
	if o.pieces() == 0 || o.Body != nil {
		return o.Body, nil
	}
	body := make([]byte, 0, o.Size)
	for i := range o.pieces() {
		piece, _, err := t.reader.Get(PieceKey(h, i))
		if err != nil {
			return nil, err
		}
		body = append(body, piece...)
	}
	if uint64(len(body)) != o.Size {
		return nil, kv.Errorf(kv.CodeCorruption, "the pieces of a stored result of %d bytes have %d", o.Size, len(body))
	}
	return body, nil
}

// openSequence decodes the body of the sequence o under h, unless it is open.
func (t *Table) openSequence(h command.Hash, o *Record) error {
	if o.open != nil {
		return nil
	}
	body, err := t.body(h, o)
	if err != nil {
		return err
	}
	o.open, err = decodeSequence(body)
	return unreadable(err)
}

func (t *Table) total() Usage {
	return Usage{t.state.Results, t.state.ResultBytes - t.state.Results*overheadBytes}
}

// share returns the usage of a token. Callers without one count as owning the whole table, and get a copy of its usage.
func (t *Table) share(owner string) (*Usage, error) {
	if owner == "" {
		return new(t.total()), nil
	}
	if u := t.shares[owner]; u != nil {
		return u, nil
	}
	var u Usage
	v, found, err := t.reader.Get(shareKey(owner))
	if found {
		u, err = decodeUsage(v)
		err = unreadable(err)
	}
	t.shares[owner] = &u
	return &u, err
}

// count adds o, which may be nil, n times to the usage of the table and of its owner.
func (t *Table) count(o *Record, n int) error {
	if o == nil {
		return nil
	}
	u, err := t.share(o.Owner)
	if err != nil {
		return err
	}
	u.Records, u.Bytes = u.Records+uint64(n), u.Bytes+uint64(n)*o.Size
	t.state.Results += uint64(n)
	t.state.ResultBytes += uint64(n) * (o.Size + overheadBytes)
	return nil
}

// set replaces the record old under h by o. Either may be nil.
func (t *Table) set(h command.Hash, old, o *Record) error {
	c, changed := t.changes[h]
	if !changed {
		c.stored = old
		t.Pending += overheadBytes
	} else if old != nil {
		t.Pending -= int(old.Size)
	}
	if c.next = o; o != nil {
		t.Pending += int(o.Size)
	}
	t.changes[h] = c
	if err := t.count(old, -1); err != nil {
		return err
	}
	return t.count(o, 1)
}

// replace stores o under h, whatever is there.
func (t *Table) replace(h command.Hash, o *Record) error {
	old, err := t.get(h)
	if err != nil {
		return err
	}
	return t.set(h, old, o)
}

// Write adds the changes to a commit. Call Begin before the table is used again.
func (t *Table) Write(w *engine.Writer) {
	for h, c := range t.changes {
		old, o := c.stored, c.next
		moved := old == nil || o == nil || old.Decided != o.Decided
		if old != nil && moved {
			w.Delete(mvcc.ResultTimeKey(old.Decided, string(h[:])))
		}
		for i := o.pieces(); i < old.pieces(); i++ {
			w.Delete(PieceKey(h, i))
		}
		if o == nil {
			w.Delete(Key(h))
			continue
		}
		if moved {
			w.Set(mvcc.ResultTimeKey(o.Decided, string(h[:])), nil)
		}
		if o.open != nil {
			o.Body = o.open.append(make([]byte, 0, o.Size))
		}
		for i := range o.pieces() {
			w.Set(PieceKey(h, i), mvcc.PieceOf(o.Body, i))
		}
		w.Set(Key(h), o.Encode())
	}
	for owner, u := range t.shares {
		if u.Records == 0 {
			w.Delete(shareKey(owner))
		} else {
			var e codec.Encoder
			e.Uvarint(u.Records, u.Bytes)
			w.Set(shareKey(owner), e.Buf)
		}
	}
}

// Forget deletes up to limit expired records, oldest first.
func (t *Table) Forget(limit int) error {
	for n := 0; n < limit; {
		if len(t.aging) == 0 && t.state.Clock >= t.noneBefore {
			if err := t.loadAging(); err != nil {
				return err
			}
		}
		if len(t.aging) == 0 || t.aging[0].decided+Keep > t.state.Clock {
			return nil
		}
		a := t.aging[0]
		t.aging = t.aging[1:]
		o, err := t.get(a.hash)
		if err == nil && o != nil && o.Decided == a.decided { // else the record was replaced since then
			err = t.set(a.hash, o, nil)
			n++
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// loadAging reads the oldest records that were decided before since. It leaves out those of the time since itself,
// because more of them may follow.
func (t *Table) loadAging() error {
	it := t.reader.Scan(engine.ScanOptions{Start: []byte{mvcc.SpaceResultTimes}, End: mvcc.ResultTimeKey(t.since, ""), KeysOnly: true})
	defer it.Close()
	for len(t.aging) < agingWindow && it.Next() {
		ms, h, err := splitIndexKey(it.Key())
		if err != nil {
			return err
		}
		if c, changed := t.changes[h]; changed && (c.next == nil || c.next.Decided != ms) {
			continue // this commit has removed or replaced it
		}
		t.aging = append(t.aging, aged{ms, h})
	}
	if len(t.aging) == 0 {
		t.noneBefore = t.since + Keep
	}
	return it.Err()
}

// splitIndexKey parses a key of the index by time.
func splitIndexKey(key []byte) (ms uint64, h command.Hash, err error) {
	ms, hash, err := mvcc.SplitTime(key[1:])
	if err != nil || len(hash) != command.HashBytes {
		return 0, h, kv.Errorf(kv.CodeCorruption, "the index of stored results has a malformed key")
	}
	return ms, command.Hash([]byte(hash)), nil
}
