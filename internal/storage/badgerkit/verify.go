package badgerkit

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

	"github.com/settkv/sett/internal/base/files"
)

const (
	// registrySanity is the text after the initialisation vector of a key registry.
	registrySanity      = "Hello Badger"
	registryIVBytes     = 16
	maxRegistryKeyBytes = 4 << 10
)

// readManifest reads the manifest of dir and checks its end. The database may be open.
func readManifest(dir string) (badger.Manifest, error) {
	path := filepath.Join(dir, badger.ManifestFilename)
	f, err := os.Open(path)
	if err != nil {
		return badger.Manifest{}, err
	}
	defer f.Close()
	info, err := f.Stat() // take the size first, because an open database may append to the file meanwhile
	if err != nil {
		return badger.Manifest{}, err
	}
	manifest, end, err := badger.ReplayManifestFile(f)
	if err != nil {
		if environmental(err) {
			return manifest, fmt.Errorf("read manifest of %s: %w", dir, err)
		}
		return manifest, fmt.Errorf("%w: read manifest of %s: %w", ErrCorrupt, dir, err)
	}
	rest := make([]byte, max(0, info.Size()-end))
	if _, err := f.ReadAt(rest, end); err != nil && !errors.Is(err, io.EOF) {
		return manifest, err
	}
	if wholeChange(rest) {
		return manifest, fmt.Errorf("%w: a length in the manifest of %s is wrong at offset %d", ErrCorrupt, dir, end)
	}
	return manifest, nil
}

// wholeChange reports whether rest begins with a complete change whose length field is corrupt. rest is the tail of the
// manifest that Badger treats as an interrupted write. Badger would silently drop this change and all later ones, and
// delete the tables that they name.
func wholeChange(rest []byte) bool {
	if len(rest) < 8 {
		return false
	}
	want, sum := binary.BigEndian.Uint32(rest[4:]), uint32(0)
	if sum == want {
		return true // the empty change at the beginning of a manifest
	}
	for i := 8; i < len(rest); i++ {
		if sum = crc32.Update(sum, y.CastagnoliCrcTable, rest[i:i+1]); sum == want {
			return true
		}
	}
	return false
}

// dataKeys reads the key registry of opt and checks its format. Without encryption its content is not needed, but
// Badger fails to open with a corrupt registry.
func dataKeys(opt badger.Options, manifest badger.Manifest) (map[uint64]*pb.DataKey, error) {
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
	logs, err := valueLogs(opt.Dir)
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

// valueLogs returns the paths of the value-log files in dir, oldest first.
func valueLogs(dir string) ([]string, error) {
	entries, err := files.ReadDir(dir) // filepath.Glob would find nothing if dir contains "["
	if err != nil {
		return nil, err
	}
	var logs []string
	for _, f := range entries { // sorted by name; all names have six digits, so this is the numeric order
		if filepath.Ext(f.Name()) == ".vlog" {
			logs = append(logs, filepath.Join(dir, f.Name()))
		}
	}
	return logs, nil
}
