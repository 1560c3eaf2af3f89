package table

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/dgraph-io/badger/v2/options"
	"github.com/dgraph-io/badger/v2/pb"
	sst "github.com/dgraph-io/badger/v2/table"
	"github.com/dgraph-io/badger/v2/y"
	"github.com/dgraph-io/ristretto/z"
	farm "github.com/dgryski/go-farm"

	"github.com/settkv/sett/internal/storage/dbdir"
)

// A table is written in parts of partBytes, which each Builder keeps in memory. It is paced in chunks of chunkBytes.
const partBytes, chunkBytes = 128 << 10, 1 << 20

const maxGroupBytes = 64 << 10

// The index repeats the first key of each block. So a block may grow to keyShare times that key, up to maxLongKeysBytes.
const (
	keyShare         = 64
	maxLongKeysBytes = 128 << 10
)

// Builder writes tables in the format of Badger's table.Builder (see File), one after the other. Badger's collects a
// whole table in a buffer that it doubles as it goes; this one needs the memory of one part.
type Builder struct {
	// Options are those of the next table.
	Options sst.Options
	// A block with fewer than MinEntries entries may grow to maxGroupBytes. Big values compress much better together.
	MinEntries int
	// Wrote is called after each chunk.
	Wrote func(*os.File) error

	file    *os.File // nil between tables
	written int      // bytes in file
	out     []byte   // finished blocks that are not yet in file
	index   pb.TableIndex
	hashes  []uint64 // of the keys, for the bloom filter

	block, offsets, firstKey []byte // of the open block
}

// Compress sets the compression of the next table, and the MinEntries that suit it.
func (b *Builder) Compress(compression options.CompressionType) {
	b.Options.Compression, b.MinEntries = compression, 0
	if compression != options.None {
		b.MinEntries = 4
	}
}

// Begin creates the file of the next table.
func (b *Builder) Begin(path string) (err error) {
	b.written, b.index, b.hashes = 0, pb.TableIndex{}, b.hashes[:0]
	b.file, err = os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	return err
}

// Begun reports whether a table is being written.
func (b *Builder) Begun() bool { return b.file != nil }

// Abandon closes the file of an incomplete table, if there is one. The Builder must not be used afterwards.
func (b *Builder) Abandon() {
	if b.Begun() {
		_ = b.file.Close() // nobody reads it
	}
}

// Size returns the size of the table so far.
func (b *Builder) Size() int64 { return int64(b.written + len(b.out) + len(b.block)) }

// blockOverheadBytes is what Badger reckons for the end of a block and one more entry, besides their key and value.
const blockOverheadBytes = 26

// Add adds an entry. Keys must come in order. logged is the size of the entry in the value log, if v points there.
func (b *Builder) Add(key []byte, v y.ValueStruct, logged uint32) error {
	size, limit := int(v.EncodedSize()), b.Options.BlockSize
	if len(b.firstKey) > dbdir.BlockBytes/keyShare {
		limit = max(limit, min(keyShare*len(b.firstKey), maxLongKeysBytes))
	}
	if len(b.offsets)/4 < b.MinEntries {
		limit = max(limit, maxGroupBytes)
	}
	if len(b.block) > 0 && len(b.block)+len(b.offsets)+len(key)+size+blockOverheadBytes > limit {
		if err := b.endBlock(); err != nil {
			return err
		}
	}
	shared := 0
	if len(b.block) == 0 {
		b.firstKey = slices.Clone(key)
	} else {
		for shared < min(len(key), len(b.firstKey)) && key[shared] == b.firstKey[shared] {
			shared++
		}
	}
	start := len(b.block)
	b.hashes = append(b.hashes, farm.Fingerprint64(y.ParseKey(key)))
	b.offsets = binary.NativeEndian.AppendUint32(b.offsets, uint32(start))
	b.block = binary.NativeEndian.AppendUint16(b.block, uint16(shared))
	b.block = binary.NativeEndian.AppendUint16(b.block, uint16(len(key)-shared))
	b.block = slices.Grow(append(b.block, key[shared:]...), size)
	b.block = b.block[:len(b.block)+size]
	v.Encode(b.block[len(b.block)-size:])
	b.index.EstimatedSize += uint64(len(b.block)-start) + uint64(logged)
	return nil
}

func (b *Builder) endBlock() (err error) {
	b.block = binary.BigEndian.AppendUint32(append(b.block, b.offsets...), uint32(len(b.offsets)/4))
	b.block = appendChecksum(b.block, b.block)
	start := len(b.out)
	if err := b.pack(); err != nil {
		return err
	}
	if err := b.encrypt(start); err != nil {
		return err
	}
	b.index.Offsets = append(b.index.Offsets, &pb.BlockOffset{Key: b.firstKey, Offset: uint32(b.written + start), Len: uint32(len(b.out) - start)})
	b.block, b.offsets = b.block[:0], b.offsets[:0]
	if len(b.out) < partBytes || b.file == nil { // a Sizer has no file
		return nil
	}
	chunks := b.written / chunkBytes
	if err := b.writeOut(); err != nil || b.written/chunkBytes == chunks {
		return err
	}
	return b.Wrote(b.file)
}

// encrypt encrypts b.out from start on, and appends the initialisation vector. It does nothing without a key.
func (b *Builder) encrypt(start int) error {
	if b.Options.DataKey == nil {
		return nil
	}
	key, err := aes.NewCipher(b.Options.DataKey.Data)
	if err != nil {
		return err
	}
	iv := make([]byte, aes.BlockSize)
	rand.Read(iv) // never fails
	cipher.NewCTR(key, iv).XORKeyStream(b.out[start:], b.out[start:])
	b.out = append(b.out, iv...)
	return nil
}

func (b *Builder) writeOut() error {
	n, err := b.file.Write(b.out)
	b.written, b.out = b.written+n, b.out[:0]
	return err
}

// End completes the table, which must have an entry, syncs it and opens it. The caller gets one reference.
func (b *Builder) End() (*sst.Table, error) {
	if err := b.endBlock(); err != nil {
		return nil, err
	}
	filter := z.NewBloomFilter(float64(len(b.hashes)), b.Options.BloomFalsePositive)
	for _, hash := range b.hashes {
		filter.Add(hash)
	}
	b.index.BloomFilter = filter.JSONMarshal()
	index, err := b.index.Marshal()
	if err != nil {
		return nil, err
	}
	start := len(b.out)
	b.out = append(b.out, index...)
	if err := b.encrypt(start); err != nil {
		return nil, err
	}
	index = b.out[start:]
	b.out = appendChecksum(binary.BigEndian.AppendUint32(b.out, uint32(len(index))), index)
	if err := errors.Join(b.writeOut(), b.file.Sync()); err != nil {
		return nil, err
	}
	file := b.file
	b.file = nil
	t, err := sst.OpenTable(file, b.Options)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", file.Name(), err)
	}
	return t, nil
}

// appendChecksum appends the encoded checksum of data to dst, and then its length.
func appendChecksum(dst, data []byte) []byte {
	sum, _ := (&pb.Checksum{Algo: pb.Checksum_CRC32C, Sum: y.CalculateChecksum(data, pb.Checksum_CRC32C)}).Marshal() // two numbers
	return binary.BigEndian.AppendUint32(append(dst, sum...), uint32(len(sum)))
}
