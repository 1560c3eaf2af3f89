package recovery

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"strconv"

	"github.com/dgraph-io/badger/v2/pb"
	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/storage/badgerhook"
	"github.com/settkv/sett/internal/storage/dbdir"
)

// logCipher decrypts the entries of an encrypted value log. nil is the cipher of a plain one.
type logCipher struct {
	block cipher.Block
	iv    [aes.BlockSize]byte // the last four bytes are the offset of an entry
}

// newLogCipher returns the cipher of the file that begins with header.
func newLogCipher(header []byte, keys map[uint64]*pb.DataKey) (*logCipher, error) {
	id := binary.BigEndian.Uint64(header)
	if id == 0 {
		return nil, nil
	}
	key := keys[id]
	if key == nil {
		return nil, errors.New("its key is not in the key registry")
	}
	block, err := aes.NewCipher(key.Data)
	if err != nil {
		return nil, err
	}
	c := &logCipher{block: block}
	copy(c.iv[:], header[8:dbdir.LogHeaderBytes])
	return c, nil
}

// decrypt returns the plain text of b, which is the beginning of key and value of the entry at offset at.
func (c *logCipher) decrypt(b []byte, at int) []byte {
	if c == nil {
		return b
	}
	iv := c.iv
	binary.BigEndian.PutUint32(iv[12:], uint32(at))
	plain := make([]byte, len(b))
	cipher.NewCTR(c.block, iv[:]).XORKeyStream(plain, b)
	return plain
}

// entryState describes how much of an entry can be read.
type entryState int

const (
	entryWhole       entryState = iota
	entryTruncated              // it continues after the available bytes
	entryBadChecksum            // it is complete, but its checksum is wrong
	entryInvalid                // its header has impossible values
)

// The flags of entries that belong to a transaction.
const (
	flagTxn    = 0x40
	flagTxnEnd = 0x80
)

// entry describes an entry of a value log. Unless state is entryWhole, the other fields may be wrong.
type entry struct {
	state    entryState
	flags    byte
	size     int    // with header and checksum
	keyStart int    // where its key begins
	keyEnd   int    // where its key ends
	stamp    uint64 // the timestamp of its transaction; 0 if it belongs to none
}

// readEntry reads the entry at offset start of the file b. An entry consists of flags (2 bytes), the length of the key,
// the length of the value and the expiry time as varints, the key, the value, and a CRC-32C. Key and value may be
// encrypted; the checksum is that of the stored bytes.
func (c *logCipher) readEntry(b []byte, start int) (e entry) {
	b = b[start:]
	var fields [3]uint64
	at := 2
	for i := range fields {
		if at >= len(b) {
			return entry{state: entryTruncated}
		}
		v, n := binary.Uvarint(b[at:])
		if n < 0 {
			return entry{state: entryInvalid}
		}
		if n == 0 {
			return entry{state: entryTruncated}
		}
		fields[i] = v
		at += n
	}
	if fields[0] > maxLogKeyBytes || fields[1] > maxLogValueBytes {
		return entry{state: entryInvalid}
	}
	key := at
	e.flags, e.keyStart, e.keyEnd = b[0], key, key+int(fields[0])
	end := e.keyEnd + int(fields[1])
	e.size = end + crc32.Size
	if e.size > len(b) {
		e.state = entryTruncated
		return e
	}
	if e.flags&(flagTxn|flagTxnEnd) != 0 && fields[0] >= stampBytes {
		e.stamp = math.MaxUint64 - binary.BigEndian.Uint64(c.decrypt(b[key:e.keyEnd], start)[e.keyEnd-stampBytes-key:])
	}
	if crc32.Checksum(b[:end], y.CastagnoliCrcTable) != binary.BigEndian.Uint32(b[end:]) {
		e.state = entryBadChecksum
	}
	return e
}

// likelyEntry reports whether b may begin with an entry of a transaction. The search for entries uses it to avoid
// computing a checksum at every byte. It checks that only flags that are in use are set (deletion, part of a
// transaction, end of a transaction), and that the key is longer than a timestamp.
func likelyEntry(b []byte) bool {
	return len(b) > 2 && b[0]&(flagTxn|flagTxnEnd) != 0 && b[0]&^(flagTxn|flagTxnEnd|badgerhook.DeletedBit) == 0 &&
		b[1] == 0 && b[2] > stampBytes
}

// endsTransaction reports whether b ends with the end of a transaction: key, timestamp, the same timestamp in
// decimal, checksum. It does not depend on the content of the entry's header, which may be corrupt.
func (c *logCipher) endsTransaction(b []byte) bool {
	const headerBytes = 5 // all three numbers are small
	for digits := 1; digits <= 20; digits++ {
		at := len(b) - crc32.Size - digits - stampBytes - len(endKey)
		if at < headerBytes {
			return false
		}
		plain := c.decrypt(b[at:len(b)-crc32.Size], at-headerBytes)
		rest, ok := bytes.CutPrefix(plain, []byte(endKey))
		if !ok {
			continue
		}
		stamp := math.MaxUint64 - binary.BigEndian.Uint64(rest)
		if string(rest[stampBytes:]) == strconv.FormatUint(stamp, 10) {
			return true
		}
	}
	return false
}
