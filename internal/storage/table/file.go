package table

import (
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/options"
	"github.com/dgraph-io/badger/v2/pb"
	sst "github.com/dgraph-io/badger/v2/table"
	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/storage/dbdir"
)

// File reads and verifies the parts of a Badger table that have a checksum. Corruption is an error that matches
// ErrCorrupt. Badger itself would panic, end the process, or find no keys.
//
// A table consists of blocks, the index, the index's length, its checksum, and the checksum's length. A block
// consists of entries, their offsets and number, the checksum of all these, and the checksum's length. The whole
// block may be compressed and then encrypted. Each length takes four bytes.
type File struct {
	ID   uint64 // 0 for the file of an open table
	Path string

	compression options.CompressionType
	key         *pb.DataKey   // nil without encryption
	read        *atomic.Int64 // counts the bytes read; may be nil
}

// Named returns the tables in the manifest by their ids.
func Named(opt badger.Options) (map[uint64]*File, error) {
	manifest, err := dbdir.ReadManifest(opt.Dir)
	if err != nil {
		return nil, err
	}
	keys, err := dbdir.DataKeys(opt, manifest)
	if err != nil {
		return nil, err
	}
	tables := make(map[uint64]*File, len(manifest.Tables))
	for id, t := range manifest.Tables {
		if t.KeyID != 0 && keys[t.KeyID] == nil {
			return nil, fmt.Errorf("%w: the key of table %d is not in the key registry of %s", dbdir.ErrCorrupt, id, opt.Dir)
		}
		tables[id] = &File{
			ID: id, Path: sst.NewFilename(id, opt.Dir), compression: t.Compression, key: keys[t.KeyID],
		}
	}
	return tables, nil
}

// maxChecksumBytes is the maximum size of an encoded checksum, which holds two small numbers.
const maxChecksumBytes = 64

func (t *File) corrupt(what string) error {
	return fmt.Errorf("%w: table %s: %s", dbdir.ErrCorrupt, t.Path, what)
}

func (t *File) open() (*os.File, error) {
	f, err := os.Open(t.Path)
	if err == nil {
		dbdir.AdviseRandom(f)
	}
	return f, err
}

// readAt fills b with the bytes at offset.
func (t *File) readAt(f *os.File, b []byte, offset int64) ([]byte, error) {
	if t.read != nil {
		t.read.Add(int64(len(b)))
	}
	if _, err := f.ReadAt(b, offset); errors.Is(err, io.EOF) {
		return nil, t.corrupt("it is truncated")
	} else if err != nil {
		return nil, fmt.Errorf("read table: %w", err)
	}
	return b, nil
}

// index reads and verifies the index.
func (t *File) index() (*pb.TableIndex, error) {
	f, err := t.open()
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, _, err := t.indexData(f)
	if err != nil {
		return nil, err
	}
	if data, err = t.decrypt(data); err != nil {
		return nil, err
	}
	index := new(pb.TableIndex)
	if err := index.Unmarshal(data); err != nil || len(index.Offsets) == 0 {
		return nil, t.corrupt("its index cannot be read")
	}
	return index, nil
}

// indexData returns the stored form of the index, and its offset. It fails if the table was not written completely, because then the
// checksum does not match.
func (t *File) indexData(f *os.File) (data []byte, at int64, err error) {
	info, err := f.Stat()
	if err != nil {
		return nil, 0, err
	}
	end := info.Size()
	// previous reads the length before end, then the part of that length before it, and moves end to that part.
	previous := func(most int64) ([]byte, error) {
		if end -= 4; end < 0 {
			return nil, t.corrupt("its footer has an invalid length")
		}
		length, err := t.readAt(f, make([]byte, 4), end)
		if err != nil {
			return nil, err
		}
		n := int64(y.BytesToU32(length))
		if n > min(most, end) {
			return nil, t.corrupt("its footer has an invalid length")
		}
		end -= n
		return t.readAt(f, make([]byte, n), end)
	}
	sum, err := previous(maxChecksumBytes)
	if err != nil {
		return nil, 0, err
	}
	if data, err = previous(end); err != nil {
		return nil, 0, err
	}
	if len(data) == 0 || !matches(data, sum) { // zeros would look like an empty index with a valid checksum
		return nil, 0, t.corrupt("its index does not match its checksum")
	}
	return data, end, nil
}

// check compares blocks with their checksums. They must be in the order of the file.
func (t *File) check(blocks ...*pb.BlockOffset) error {
	f, err := t.open()
	if err != nil {
		return err
	}
	defer f.Close()
	return t.verify(f, blocks)
}

// verify is like check, for the open file f.
func (t *File) verify(f *os.File, blocks []*pb.BlockOffset) error {
	buf := newBuffer()
	defer buf.release()
	for i, place := range blocks {
		if i%aheadBlocks == 0 && len(blocks) >= aheadBlocks {
			last := blocks[min(len(blocks), i+2*aheadBlocks)-1]
			dbdir.AdviseWillNeed(f, int64(place.Offset), int64(last.Offset)+int64(last.Len)-int64(place.Offset))
		}
		if _, err := t.readBlock(f, place, buf); err != nil {
			return err
		}
	}
	return nil
}

// aheadBlocks is the number of blocks after which a long read tells the kernel which ones it needs next.
const aheadBlocks = 8

// readBlock reads and verifies a block. The result refers to buf.
func (t *File) readBlock(f *os.File, place *pb.BlockOffset, buf *buffer) (block, error) {
	data, err := t.readAt(f, take(&buf.stored, int(place.Len)), int64(place.Offset))
	if err == nil {
		data, err = t.decrypt(data)
	}
	if err != nil {
		return block{}, err
	}
	b, ok := parseBlock(t.decompress(data, buf))
	if !ok {
		return block{}, t.corrupt(fmt.Sprintf("the block at offset %d does not match its checksum", place.Offset))
	}
	return b, nil
}

// decrypt decrypts b in place, and returns its content. The initialisation vector is at the end of b.
func (t *File) decrypt(b []byte) ([]byte, error) {
	if t.key == nil {
		return b, nil
	}
	n := len(b) - aes.BlockSize
	if n < 0 {
		return nil, t.corrupt("an encrypted part is too short")
	}
	key, err := aes.NewCipher(t.key.Data)
	if err != nil {
		return nil, fmt.Errorf("decrypt table %s: %w", t.Path, err)
	}
	cipher.NewCTR(key, b[n:]).XORKeyStream(b[:n], b[:n])
	return b[:n], nil
}

// matches reports whether sum is the encoded checksum of data.
func matches(data, sum []byte) bool {
	var want pb.Checksum
	if want.Unmarshal(sum) != nil || want.Algo != pb.Checksum_CRC32C && want.Algo != pb.Checksum_XXHash64 {
		return false // Badger would end the process
	}
	return y.VerifyChecksum(data, &want) == nil
}
