package badgerfile

import (
	"bufio"
	"bytes"
	"cmp"
	"container/heap"
	"fmt"
	"io"
	"slices"
)

// mergeBufferBytes is the size of the buffers of all runs together.
const mergeBufferBytes = 32 << 20

// Merge iterates over the keys of an Index in their order. Of two records with the same key and version the later one
// counts, as in Badger's Load.
type Merge struct {
	// Newest is the newest version of the current key. Previous is the one before it, if its Key is not nil. Both are
	// valid until the next call of Next.
	Newest, Previous Record
	// Bytes is the sum of Record.Bytes over all versions of the keys so far.
	Bytes int64

	cursors cursors
	file    io.ReaderAt // has Newest
	value   []byte      // empty until it is read, if it was not in the cursor's buffer
	err     error
}

// Merge returns a Merge that is positioned before the first key.
func (x *Index) Merge() *Merge {
	m := new(Merge)
	for i := 0; i < len(x.runs) && m.err == nil; i++ {
		run := &x.runs[i]
		part := io.NewSectionReader(run.file, run.start.offset, run.end-run.start.offset)
		buffer := min(part.Size(), scanBufferBytes, int64(mergeBufferBytes/len(x.runs)))
		c := &cursor{run: run, rank: i}
		c.recordReader = recordReader{position: run.start, in: bufio.NewReaderSize(part, int(buffer)), size: -1}
		m.advance(c)
		m.cursors = append(m.cursors, c)
	}
	heap.Init(&m.cursors)
	return m
}

// Next moves to the next key and reports whether there is one.
func (m *Merge) Next() bool {
	if len(m.cursors) == 0 || m.err != nil {
		return false
	}
	first := m.cursors[0]
	key := append(m.Newest.Key[:0], first.record.Key...)
	m.Newest, m.Previous = first.record, Record{}
	m.Newest.Key = key
	m.file, m.value = first.run.file, append(m.value[:0], first.value...)
	for len(m.cursors) > 0 && m.err == nil && bytes.Equal(m.cursors[0].record.Key, key) {
		c := m.cursors[0]
		m.Bytes += c.record.Bytes()
		if m.Previous.Key == nil && c.record.Version < m.Newest.Version {
			m.Previous = c.record
			m.Previous.Key = key
		}
		if c.offset == c.run.end {
			heap.Pop(&m.cursors)
			continue
		}
		m.advance(c)
		heap.Fix(&m.cursors, 0)
	}
	return m.err == nil
}

// advance reads a record that Index.Add has seen.
func (m *Merge) advance(c *cursor) {
	if !c.next() {
		m.err = fmt.Errorf("read the backup again after its check: %w", cmp.Or(c.err, ErrTruncated))
	}
}

// Value returns the value of Newest, which is valid until the next call of Next. It allocates Newest.ValueBytes, so the
// caller must check those first.
func (m *Merge) Value() ([]byte, error) {
	size := int(m.Newest.ValueBytes)
	if len(m.value) == size {
		return m.value, nil
	}
	value := slices.Grow(m.value, size)[:size]
	if n, err := m.file.ReadAt(value, m.Newest.valueAt); n < size {
		return nil, fmt.Errorf("read a value of the backup: %w", err)
	}
	m.value = value
	return value, nil
}

// Err returns the error that ended the iteration, or nil after the last key.
func (m *Merge) Err() error { return m.err }

// cursor is at a record of a run. Later runs have a higher rank.
type cursor struct {
	recordReader
	run  *sortedRun
	rank int
}

// cursors implements heap.Interface.
type cursors []*cursor

func (h *cursors) Len() int      { return len(*h) }
func (h *cursors) Swap(i, j int) { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *cursors) Push(c any)    { *h = append(*h, c.(*cursor)) } //nolint:errcheck // it holds only cursors

func (h *cursors) Less(i, j int) bool {
	a, b := (*h)[i], (*h)[j]
	return cmp.Or(compareRecords(&a.record, &b.record), b.rank-a.rank) < 0
}

func (h *cursors) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
