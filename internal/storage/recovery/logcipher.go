package recovery

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"

	"github.com/dgraph-io/badger/v2/pb"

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
