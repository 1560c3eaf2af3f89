package dbdir

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/pb"
	"github.com/dgraph-io/badger/v2/y"
)

const (
	// registrySanity is the text after the initialisation vector of a key registry.
	registrySanity      = "Hello Badger"
	registryIVBytes     = 16
	maxRegistryKeyBytes = 4 << 10
)

// DataKeys reads the key registry of opt and checks its format. Without encryption its content is not needed, but
// Badger fails to open with a corrupt registry.
func DataKeys(opt badger.Options, manifest badger.Manifest) (map[uint64]*pb.DataKey, error) {
	path := filepath.Join(opt.Dir, badger.KeyRegistryFileName)
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	bad := func(what string) error { return fmt.Errorf("%w: key registry %s: %s", ErrCorrupt, path, what) }
	if len(b) < registryIVBytes+len(registrySanity) {
		return nil, bad("too short")
	}
	iv, sanity := b[:registryIVBytes], b[registryIVBytes:registryIVBytes+len(registrySanity)]
	b = b[registryIVBytes+len(registrySanity):]
	if len(opt.EncryptionKey) > 0 {
		if sanity, err = y.XORBlock(sanity, opt.EncryptionKey, iv); err != nil {
			return nil, err
		}
	}
	if !bytes.Equal(sanity, []byte(registrySanity)) {
		encrypted, err := encrypted(opt, manifest)
		if err != nil {
			return nil, err
		}
		if len(opt.EncryptionKey) == 0 && !encrypted {
			return nil, bad("invalid header")
		}
		// A wrong key and a corrupt registry look alike. A wrong key is more likely.
		return nil, fmt.Errorf("%w: the data in %s is encrypted: set badger.encryption_key_file (offline: --encryption-key-file) to "+
			"the file with its key", badger.ErrEncryptionKeyMismatch, opt.Dir)
	}
	keys := make(map[uint64]*pb.DataKey)
	for len(b) > 0 {
		if len(b) < 8 {
			return nil, bad("truncated")
		}
		n, sum := uint64(binary.BigEndian.Uint32(b)), binary.BigEndian.Uint32(b[4:])
		if b = b[8:]; n > maxRegistryKeyBytes || n > uint64(len(b)) {
			return nil, bad("a key has an invalid length")
		}
		if crc32.Checksum(b[:n], y.CastagnoliCrcTable) != sum {
			return nil, bad("a key does not match its checksum")
		}
		key := new(pb.DataKey)
		if err := key.Unmarshal(b[:n]); err != nil {
			return nil, bad("a key cannot be read")
		}
		if len(opt.EncryptionKey) > 0 {
			if len(key.Iv) != registryIVBytes {
				return nil, bad("a key cannot be read")
			}
			if key.Data, err = y.XORBlock(key.Data, opt.EncryptionKey, key.Iv); err != nil {
				return nil, bad("a key cannot be decrypted")
			}
		}
		keys[key.KeyId] = key
		b = b[n:]
	}
	return keys, nil
}

// encrypted reports whether any file of the database was written with a key.
func encrypted(opt badger.Options, manifest badger.Manifest) (bool, error) {
	for _, t := range manifest.Tables {
		if t.KeyID != 0 {
			return true, nil
		}
	}
	logs, err := ValueLogs(opt.Dir)
	if err != nil {
		return false, err
	}
	for _, path := range logs {
		f, err := os.Open(path)
		if err != nil {
			return false, err
		}
		var id [8]byte
		_, err = io.ReadFull(f, id[:])
		f.Close()
		if err == nil && binary.BigEndian.Uint64(id[:]) != 0 {
			return true, nil
		}
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return false, err
		}
	}
	return false, nil
}
