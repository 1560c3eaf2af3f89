package dbdir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/y"
)

// ReadManifest reads the manifest of dir and checks its end. The database may be open.
func ReadManifest(dir string) (badger.Manifest, error) {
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
		if Environmental(err) {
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
