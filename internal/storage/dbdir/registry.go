package dbdir

import (
	"bytes"
	"crypto/aes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"time"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/pb"
	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/files"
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

// Badger encrypts each file with a data key, and the data keys, which are in the key registry, with a master key. So
// another master key needs only a new registry.

// MasterKey returns the key among keys that opens the database in dir. For a new database it returns the first key, and
// if keys is empty it returns nil. It changes nothing in dir.
//
// If no key opens the database, or if keys are given and it is not encrypted, the error matches
// badger.ErrEncryptionKeyMismatch. It never matches ErrCorrupt then, because the right key could still read the data. A
// corrupt registry is reported as ErrCorrupt only if one of the keys is recognisably the right one (see nearlyOpens).
func MasterKey(dir string, keys [][]byte) ([]byte, error) {
	if len(keys) == 0 {
		return nil, nil // DataKeys rejects an encrypted database
	}
	path := filepath.Join(dir, badger.KeyRegistryFileName)
	content, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return keys[0], nil
	}
	if err != nil {
		return nil, fmt.Errorf("read key registry: %w", err)
	}
	head := make([]byte, registryIVBytes+len(registrySanity))
	copy(head, content) // a short file reads as zeros
	iv, sanity := head[:registryIVBytes], head[registryIVBytes:]
	if string(sanity) == registrySanity {
		return nil, fmt.Errorf("%w: the data in %s is not encrypted, but badger.encryption_key_file is set: start the node without "+
			"it; or, if a quorum of other voters is healthy, with an empty data directory, to copy the data from them", badger.ErrEncryptionKeyMismatch, dir)
	}
	for _, key := range keys {
		text, err := y.XORBlock(sanity, key, iv)
		if err != nil {
			return nil, fmt.Errorf("decrypt key registry: %w", err)
		}
		if string(text) == registrySanity {
			return key, nil
		}
	}
	for _, key := range keys {
		if nearlyOpens(head, key) {
			return nil, fmt.Errorf("%w: key registry %s: invalid header", ErrCorrupt, path)
		}
	}
	return nil, fmt.Errorf("%w: no key in badger.encryption_key_file opens the data in %s: add the key with which the node ran last, "+
		"on a line of its own; if it is there, %s is corrupt: restore the data directory from a copy", badger.ErrEncryptionKeyMismatch, dir, path)
}

// nearlyOpens reports whether key is the right master key for a registry whose head is corrupt. The head has no
// checksum, so the test is that key decrypts all but a few bytes of its known text, or all of it after one byte of the
// initialisation vector is changed. A wrong key passes with a probability below 2^-60.
func nearlyOpens(head, key []byte) bool {
	block, err := aes.NewCipher(key)
	if err != nil {
		return false
	}
	iv, stream := bytes.Clone(head[:registryIVBytes]), make([]byte, aes.BlockSize)
	wrongBytes := func() (n int) {
		block.Encrypt(stream, iv) // the first block of the key stream in counter mode
		for i, b := range head[registryIVBytes:] {
			if b^stream[i] != registrySanity[i] {
				n++
			}
		}
		return n
	}
	if wrongBytes() <= 3 {
		return true
	}
	for i := range iv {
		for range 256 { // the last round restores the byte
			iv[i]++
			if wrongBytes() == 0 {
				return true
			}
		}
	}
	return false
}

// Rekey makes the first of keys the master key of the database in dir. The others are former master keys. It must run
// before any open of dir. Its errors are those of MasterKey, and ErrCorrupt for a corrupt registry. A crash leaves the
// old or the new registry.
func Rekey(dir string, keys [][]byte) error {
	key, err := MasterKey(dir, keys)
	if err != nil || key == nil {
		return err
	}
	opt := badger.DefaultOptions(dir).WithEncryptionKey(key)
	// Badger creates a data key when the newest one is older than this duration, and treats a missing key as created in
	// 1970. With a clock that early, it would never create the first one.
	if now := time.Now(); now.Before(time.Unix(0, 0).Add(opt.EncryptionKeyRotationDuration)) {
		return fmt.Errorf("the machine's clock says %v: set it, because Badger would not encrypt", now)
	}
	if bytes.Equal(key, keys[0]) {
		return nil
	}
	if _, err := DataKeys(opt, badger.Manifest{}); err != nil { // Badger reads a corrupt registry without checks
		return err
	}
	registry := badger.KeyRegistryOptions{Dir: dir, ReadOnly: true, EncryptionKey: key}
	r, err := badger.OpenKeyRegistry(registry)
	if err != nil {
		return fmt.Errorf("read key registry: %w", err)
	}
	registry.EncryptionKey = keys[0]
	if err := replaceRegistry(r, registry); err != nil {
		return fmt.Errorf("write key registry: %w", err)
	}
	return nil
}

// replaceRegistry is badger.WriteKeyRegistry with a sync before the rename. Badger relies on O_DSYNC, with which macOS can lose the
// content of the new registry and keep its name.
func replaceRegistry(r *badger.KeyRegistry, opt badger.KeyRegistryOptions) error {
	path := filepath.Join(opt.Dir, badger.KeyRegistryFileName)
	opt.Dir = path + ".new"
	if err := os.MkdirAll(opt.Dir, 0o700); err != nil {
		return err
	}
	defer os.RemoveAll(opt.Dir)
	if err := badger.WriteKeyRegistry(r, opt); err != nil {
		return err
	}
	content, err := os.ReadFile(filepath.Join(opt.Dir, badger.KeyRegistryFileName))
	if err != nil {
		return err
	}
	return files.Replace(path, content)
}
