package table

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/bits"
	"os"
	"sort"
	"sync/atomic"

	"github.com/dgraph-io/badger/v2/pb"
	"github.com/dgraph-io/badger/v2/y"
	"github.com/dgraph-io/ristretto/z"
)

// A page ends at pageBytes. With long keys it goes on until it has pageBlocks, or longPageBytes.
const (
	pageBytes     = 2 << 10
	pageBlocks    = 8
	longPageBytes = 32 << 10
)

// outline is the part of a table's index that stays in memory. The whole index has the first key of each block, and would take
// 8 MB of memory for each GB of data. An outline has the first key of each page, which is a run of about 40 entries of the stored
// index. Pages are read and cached like blocks.
//
// An outline is made from an index that has matched its checksum. It is safe for concurrent use.
type outline struct {
	pages     []page
	blocks    int
	dataBytes uint64 // of all keys and values, before compression

	at int64  // where the stored index begins in the file
	iv []byte // of the stored index, if it is encrypted

	// filter is nil until enough gets have failed to find their keys in the table; misses counts those.
	filter      atomic.Pointer[z.Bloom]
	filterBytes int64
	misses      atomic.Int64
}

type page struct {
	key        []byte // the first one of its first block
	block      int    // the number of that block
	start, end uint32 // in the index
	checksum   uint32
}

// The tags of the fields of pb.TableIndex.
const (
	tagBlock     = 1<<3 | 2
	tagFilter    = 2<<3 | 2
	tagDataBytes = 3 << 3
)

// cutField splits the first field off a protocol buffer. The field is a number, or a value of that length. tag is 0 if b is malformed.
func cutField(b []byte) (tag byte, number uint64, value, rest []byte) {
	number, n := binary.Uvarint(b[1:])
	if n <= 0 {
		return 0, 0, nil, nil
	}
	tag, rest = b[0], b[1+n:]
	if tag&7 == 0 {
		return tag, number, nil, rest
	}
	if number > uint64(len(rest)) {
		return 0, 0, nil, nil
	}
	return tag, number, rest[:number], rest[number:]
}

// readOutline reads and verifies the index, and returns its outline and its encoded bloom filter.
func (t *File) readOutline(f *os.File) (o *outline, filter []byte, err error) {
	data, at, err := t.indexData(f)
	if err != nil {
		return nil, nil, err
	}
	o = &outline{at: at}
	if t.key != nil {
		o.iv = bytes.Clone(data[max(0, len(data)-aes.BlockSize):])
	}
	if data, err = t.decrypt(data); err != nil {
		return nil, nil, err
	}
	for rest := data; len(rest) > 0; {
		start := uint32(len(data) - len(rest))
		tag, number, value, next := cutField(rest)
		rest = next
		switch {
		case tag == tagDataBytes:
			o.dataBytes = number
		case tag == tagFilter:
			filter, o.filterBytes = value, int64(len(value))*3/4 // it is in base64
		case tag != tagBlock || !o.add(value, start, uint32(len(data)-len(rest))):
			return nil, nil, t.corrupt("its index cannot be read")
		}
	}
	if o.blocks == 0 {
		return nil, nil, t.corrupt("its index has no block")
	}
	for i := range o.pages {
		p := &o.pages[i]
		p.checksum = crc32.Checksum(data[p.start:p.end], y.CastagnoliCrcTable)
	}
	return o, filter, nil
}

// add adds the entry of the next block, whose field reaches from start to end. It returns false if the entry is malformed.
func (o *outline) add(entry []byte, start, end uint32) bool {
	o.blocks++
	if n := len(o.pages); n > 0 {
		if p := &o.pages[n-1]; p.end == start && (p.end-p.start < pageBytes || p.end-p.start < longPageBytes && o.blocks-p.block <= pageBlocks) {
			p.end = end
			return true
		}
	}
	var place pb.BlockOffset
	if place.Unmarshal(entry) != nil {
		return false
	}
	o.pages = append(o.pages, page{key: place.Key, block: o.blocks - 1, start: start, end: end})
	return true
}

// pageAfter returns the number of the first page that begins after at, which is a key with a timestamp.
func (o *outline) pageAfter(at []byte) int {
	return sort.Search(len(o.pages), func(i int) bool { return y.CompareKeys(o.pages[i].key, at) > 0 })
}

// pageOf returns the number of the page with the entry of block i.
func (o *outline) pageOf(i int) int {
	return sort.Search(len(o.pages), func(n int) bool { return o.pages[n].block > i }) - 1
}

// readPage reads and verifies page n. The entries of the result are the fields of the page.
func (t *File) readPage(f *os.File, o *outline, n int) (b block, err error) {
	p := &o.pages[n]
	skip := p.start % aes.BlockSize // decryption begins at a whole block of the cipher
	if b.entries, err = t.readAt(f, make([]byte, p.end-p.start+skip), o.at+int64(p.start-skip)); err != nil {
		return block{}, err
	}
	if t.key != nil {
		key, err := aes.NewCipher(t.key.Data)
		if err != nil {
			return block{}, fmt.Errorf("decrypt table %s: %w", t.Path, err)
		}
		low, carry := bits.Add64(binary.BigEndian.Uint64(o.iv[8:]), uint64(p.start/aes.BlockSize), 0)
		counter := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, binary.BigEndian.Uint64(o.iv)+carry), low)
		cipher.NewCTR(key, counter).XORKeyStream(b.entries, b.entries)
	}
	if b.entries = b.entries[skip:]; crc32.Checksum(b.entries, y.CastagnoliCrcTable) != p.checksum {
		return block{}, t.corrupt("its index does not match its checksum")
	}
	b.offsets = make([]byte, 0, pageBytes/8)
	for rest := b.entries; len(rest) > 0; _, _, _, rest = cutField(rest) {
		b.offsets = binary.NativeEndian.AppendUint32(b.offsets, uint32(len(b.entries)-len(rest)))
	}
	return b, nil
}

// The tags of the fields of pb.BlockOffset.
const (
	tagKey    = 1<<3 | 2
	tagOffset = 2 << 3
	tagLength = 3 << 3
)

// place returns entry i of a page. Unlike pb.BlockOffset.Unmarshal it does not copy the key.
func (b block) place(i int) (p pb.BlockOffset) {
	_, _, rest, _ := cutField(b.entries[binary.NativeEndian.Uint32(b.offsets[4*i:]):])
	for len(rest) > 0 {
		tag, number, value, next := cutField(rest)
		rest = next
		switch tag {
		case tagKey:
			p.Key = value
		case tagOffset:
			p.Offset = uint32(number)
		case tagLength:
			p.Len = uint32(number)
		}
	}
	return p
}
