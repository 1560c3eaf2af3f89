package etcdfile

import (
	"bufio"
	"cmp"
	"container/heap"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/settkv/sett/internal/storage/scratch"
)

const (
	// runBytes is the memory in which records are sorted, and that of the buffers with which the runs are merged.
	runBytes    = 4 << 20
	bufferBytes = 64 << 10
	// headBytes is the size of a stored head: the order u64, the size u32, and a byte that is 1 for a deletion.
	headBytes = 13
	// pendingBytes is the memory of a pending record without its body.
	pendingBytes = 24
)

// head describes a record. Records with the same order keep the sequence in which they were added.
type head struct {
	order   uint64
	size    uint32
	deleted bool
}

// seed starts the checksum of the record, so that it covers the head.
func (h head) seed() uint32 {
	seed := uint32(h.order) ^ uint32(h.order>>32)
	if h.deleted {
		return ^seed
	}
	return seed
}

// sorter sorts more records than fit into memory. It writes sorted runs to a scratch file, and merges them as they are read.
type sorter struct {
	disk    Disk
	scratch *scratch.File
	pending []pending
	bodies  []byte
	runs    []run
	sum     uint32 // the sum of the checksums of all records
}

type pending struct {
	head
	at int // in bodies
}

// run has the heads apart from the bodies, so that the size of the database is known without reading those.
type run struct{ heads, bodies section }

// add adds a record whose body is start followed by rest. It keeps neither.
func (s *sorter) add(h head, start, rest []byte) error {
	size := len(start) + len(rest)
	h.size = uint32(size)
	s.sum += crc32.Update(crc32.Update(h.seed(), crc32.IEEETable, start), crc32.IEEETable, rest)
	if len(s.bodies)+len(s.pending)*pendingBytes+size > runBytes {
		if err := s.flush(); err != nil {
			return err
		}
	}
	s.pending = append(s.pending, pending{h, len(s.bodies)})
	if size > runBytes { // it becomes a run by itself, without a copy
		return s.writeRun(size, func(write func([]byte)) { write(start); write(rest) })
	}
	s.bodies = append(append(s.bodies, start...), rest...)
	return nil
}

// flush writes the pending records as a run.
func (s *sorter) flush() error {
	if len(s.pending) == 0 {
		return nil
	}
	slices.SortStableFunc(s.pending, func(a, b pending) int { return cmp.Compare(a.order, b.order) })
	return s.writeRun(len(s.bodies), func(write func([]byte)) {
		for _, p := range s.pending {
			write(s.bodies[p.at:][:p.size])
		}
	})
}

func (s *sorter) writeRun(size int, bodies func(write func([]byte))) (err error) {
	var r run
	r.heads, err = s.addSection(len(s.pending)*headBytes, func(write func([]byte)) {
		var b [headBytes]byte
		for _, p := range s.pending {
			clear(b[:])
			binary.BigEndian.PutUint64(b[:], p.order)
			binary.BigEndian.PutUint32(b[8:], p.size)
			if p.deleted {
				b[12] = 1
			}
			write(b[:])
		}
	})
	if err == nil {
		r.bodies, err = s.addSection(size, bodies)
	}
	s.runs, s.pending, s.bodies = append(s.runs, r), s.pending[:0], s.bodies[:0]
	return err
}

// section is a part of the scratch file.
type section struct{ at, size int64 }

// addSection appends the size bytes that fill writes.
func (s *sorter) addSection(size int, fill func(write func([]byte))) (section, error) {
	if err := s.disk.check(int64(size)); err != nil {
		return section{}, err
	}
	added := section{s.scratch.Size(), int64(size)}
	w := bufio.NewWriterSize(s.scratch, min(size, bufferBytes))
	fill(func(p []byte) { _, _ = w.Write(p) }) // w keeps its error
	return added, w.Flush()
}

func (s *sorter) read(part section) io.Reader {
	return io.NewSectionReader(s.scratch, part.at, part.size)
}

// finish writes the last run, and frees the memory.
func (s *sorter) finish() error {
	err := s.flush()
	s.pending, s.bodies = nil, nil
	return err
}

// each calls do for all records in order. With withBodies, do must read exactly the record's size from body, and each fails in
// the end if the disk has changed one.
func (s *sorter) each(withBodies bool, do func(h head, body io.Reader) error) error {
	buffer := min(bufferBytes, runBytes/2/max(1, len(s.runs)))
	all := make(cursors, len(s.runs))
	for i, r := range s.runs {
		all[i] = &cursor{run: i, heads: bufio.NewReaderSize(s.read(r.heads), buffer), left: r.heads.size / headBytes}
		if withBodies {
			all[i].bodies = bufio.NewReaderSize(s.read(r.bodies), buffer)
		}
		if err := all[i].next(); err != nil {
			return err
		}
	}
	var sum uint32
	for heap.Init(&all); len(all) > 0; {
		c := all[0]
		if err := do(c.head, c); err != nil {
			return err
		}
		if sum += c.crc; c.left == 0 {
			heap.Pop(&all)
			continue
		}
		if err := c.next(); err != nil {
			return err
		}
		heap.Fix(&all, 0)
	}
	if withBodies && sum != s.sum {
		return errors.New("the disk has changed a scratch file; check the disk")
	}
	return nil
}

// cursor is at a record of a run.
type cursor struct {
	head
	run           int
	left          int64 // records after this one
	heads, bodies *bufio.Reader
	crc           uint32 // of the record so far
}

func (c *cursor) next() error {
	var b [headBytes]byte
	if _, err := io.ReadFull(c.heads, b[:]); err != nil {
		return fmt.Errorf("read a scratch file: %w", err)
	}
	c.head = head{binary.BigEndian.Uint64(b[:]), binary.BigEndian.Uint32(b[8:]), b[12] == 1}
	c.left, c.crc = c.left-1, c.seed()
	return nil
}

// Read reads the body.
func (c *cursor) Read(p []byte) (int, error) {
	n, err := c.bodies.Read(p)
	c.crc = crc32.Update(c.crc, crc32.IEEETable, p[:n])
	return n, err
}

// cursors implements heap.Interface.
type cursors []*cursor

func (c cursors) Len() int      { return len(c) }
func (c cursors) Swap(i, j int) { c[i], c[j] = c[j], c[i] }
func (c cursors) Less(i, j int) bool {
	return c[i].order < c[j].order || c[i].order == c[j].order && c[i].run < c[j].run
}
func (*cursors) Push(any)   { panic("the cursors are complete from the start") }
func (c *cursors) Pop() any { *c = (*c)[:len(*c)-1]; return nil }
