package etcdfile

import (
	"bufio"
	"encoding/binary"
	"hash/fnv"
	"io"
	"slices"
)

const (
	pageBytes = 4096
	// firstPage follows the two meta pages and the list of free pages.
	firstPage = 3
	// leafBytes is the size up to which a leaf is filled. With leaves of one page, values of 2 KiB would leave half of the file empty.
	leafBytes = 8 * pageBytes
	// fanout is the number of children with a ChangeKey that fit into one page, with space for one more.
	fanout = (pageBytes-PageHeadBytes)/(ElementBytes+ChangeKeyBytes+1) - 1
	// bucketElement marks an element of a leaf whose value is the root page of a bucket u64, and a sequence number u64.
	bucketElement = 1
)

var le = binary.LittleEndian

// pager writes the pages of a database in sequence. Without out it only counts them. out keeps its first error, so only the last
// write of a page is checked.
type pager struct {
	out  *bufio.Writer
	next uint64 // the number of the next page
}

// page writes a page whose content is the parts, followed by more bytes of rest. It returns the page's number.
func (p *pager) page(flags uint16, count int, parts [][]byte, rest sized) (id uint64, err error) {
	size := PageHeadBytes + rest.size
	for _, part := range parts {
		size += len(part)
	}
	pages := (size + pageBytes - 1) / pageBytes
	id, p.next = p.next, p.next+uint64(pages)
	if p.out == nil {
		return id, nil
	}
	_, _ = p.out.Write(le.AppendUint32(le.AppendUint16(le.AppendUint16(le.AppendUint64(nil, id), flags), uint16(count)), uint32(pages-1)))
	for _, part := range parts {
		_, _ = p.out.Write(part)
	}
	if rest.size > 0 {
		if _, err := io.CopyN(struct{ io.Writer }{p.out}, rest.from, int64(rest.size)); err != nil {
			return 0, err
		}
	}
	_, err = p.out.Write(make([]byte, pages*pageBytes-size))
	return id, err
}

// sized is a value that has not been read yet.
type sized struct {
	from io.Reader
	size int
}

// start writes the pages before firstPage, for a database with the given root and number of pages.
func (p *pager) start(root, pages uint64) error {
	const version, freelist = 2, 2
	for txid := range uint64(2) {
		meta := le.AppendUint32(le.AppendUint32(le.AppendUint32([]byte(Magic), version), pageBytes), 0)
		for _, n := range []uint64{root, 0, freelist, pages, txid} {
			meta = le.AppendUint64(meta, n)
		}
		sum := fnv.New64a()
		sum.Write(meta)
		if _, err := p.page(metaPage, 0, [][]byte{le.AppendUint64(meta, sum.Sum64())}, sized{}); err != nil {
			return err
		}
	}
	_, err := p.page(freelistPage, 0, nil, sized{})
	return err
}

// tree writes a B+ tree from entries in the order of their keys. Each page follows its children, so only one page of each level
// is in memory.
type tree struct {
	*pager
	flags    uint32 // of each entry
	entries  []entry
	data     []byte // their keys and values
	branches [][]child
}

type entry struct{ keyBytes, valueBytes int }

type child struct {
	firstKey []byte
	page     uint64
}

// put adds an entry. It reads the value unless the pages are only counted.
func (t *tree) put(key []byte, value sized) error {
	size := ElementBytes + len(key) + value.size
	if len(t.entries) > 0 && PageHeadBytes+len(t.entries)*ElementBytes+len(t.data)+size > leafBytes {
		if err := t.leaf(sized{}); err != nil {
			return err
		}
	}
	t.entries, t.data = append(t.entries, entry{len(key), value.size}), append(t.data, key...)
	if size > leafBytes {
		return t.leaf(value)
	}
	at := len(t.data)
	if t.data = slices.Grow(t.data, value.size)[:at+value.size]; t.out == nil {
		return nil
	}
	_, err := io.ReadFull(value.from, t.data[at:])
	return err
}

// leaf writes the pending entries. last is the value of the last one, if data lacks it.
func (t *tree) leaf(last sized) error {
	var elements, firstKey []byte
	distance := len(t.entries) * ElementBytes
	for i, e := range t.entries {
		if i == 0 {
			firstKey = slices.Clone(t.data[:e.keyBytes])
		}
		elements = le.AppendUint32(le.AppendUint32(elements, t.flags), uint32(distance))
		elements = le.AppendUint32(le.AppendUint32(elements, uint32(e.keyBytes)), uint32(e.valueBytes))
		distance += e.keyBytes + e.valueBytes - ElementBytes
	}
	id, err := t.page(LeafPage, len(t.entries), [][]byte{elements, t.data}, last)
	if t.entries, t.data = t.entries[:0], t.data[:0]; err != nil {
		return err
	}
	return t.link(0, child{firstKey, id})
}

// link adds a child to the branch of a level. It keeps two children back, because bbolt panics when it changes a branch with one.
func (t *tree) link(level int, c child) error {
	if level == len(t.branches) {
		t.branches = append(t.branches, nil)
	}
	if t.branches[level] = append(t.branches[level], c); len(t.branches[level]) < fanout+2 {
		return nil
	}
	return t.branch(level, fanout)
}

// branch writes the first n children of a level.
func (t *tree) branch(level, n int) error {
	children := t.branches[level][:n]
	t.branches[level] = t.branches[level][n:]
	var elements, keys []byte
	for i, c := range children {
		elements = le.AppendUint32(le.AppendUint32(elements, uint32((n-i)*ElementBytes+len(keys))), uint32(len(c.firstKey)))
		elements, keys = le.AppendUint64(elements, c.page), append(keys, c.firstKey...)
	}
	id, err := t.page(BranchPage, n, [][]byte{elements, keys}, sized{})
	if err != nil {
		return err
	}
	return t.link(level+1, child{children[0].firstKey, id})
}

// finish writes the rest, and returns the root page.
func (t *tree) finish() (root uint64, err error) {
	if len(t.entries) > 0 || len(t.branches) == 0 {
		err = t.leaf(sized{})
	}
	for level := 0; err == nil; level++ {
		children := t.branches[level]
		if len(children) == 1 {
			return children[0].page, nil
		}
		err = t.branch(level, len(children))
	}
	return 0, err
}
