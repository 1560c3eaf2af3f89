package dbdir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"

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

// CheckTables compares the table files in dir with the manifest, without opening the database. It returns an error
// that matches ErrCorrupt in these cases:
//
//   - The manifest names a table that does not exist.
//   - There are tables or value logs, but no manifest.
//   - After a clean close, there is a table that the manifest does not name. The manifest has then lost a
//     change, or a compaction by Badger has lost one of its new tables.
//
// After a crash, an unnamed table is normal: a flush or compaction was interrupted, and the next open deletes the
// table.
//
// CheckTables must run before any open of dir, because an open deletes unnamed tables. cleanClose is the result of
// WasCleanClose. Other errors are I/O errors. For a missing or empty directory the result is nil.
func CheckTables(dir string, cleanClose bool) error {
	onDisk, vlogs, err := TableFiles(dir)
	if err != nil {
		return fmt.Errorf("check tables: %w", err)
	}
	manifest, err := ReadManifest(dir)
	if errors.Is(err, os.ErrNotExist) {
		// Badger makes its manifest durable before it creates any other file, so a crash cannot have lost only the
		// manifest. An open would create an empty database over the remaining files.
		if len(onDisk) > 0 || vlogs > 0 {
			return fmt.Errorf("check tables: %w: %s holds %d tables and %d value logs but no manifest",
				ErrCorrupt, dir, len(onDisk), vlogs)
		}
		return nil
	}
	if err != nil {
		return fmt.Errorf("check tables: %w", err)
	}

	var missing, unnamed []uint64
	for id := range manifest.Tables {
		if !onDisk[id] {
			missing = append(missing, id)
		}
	}
	for id := range onDisk {
		if _, ok := manifest.Tables[id]; !ok {
			unnamed = append(unnamed, id)
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("check tables: %w: %d tables of the manifest are not in %s: %s",
			ErrCorrupt, len(missing), dir, idList(missing))
	}
	if cleanClose && len(unnamed) > 0 {
		return fmt.Errorf("check tables: %w: %d tables in %s are not in the manifest although it was closed cleanly: %s",
			ErrCorrupt, len(unnamed), dir, idList(unnamed))
	}
	return nil
}

// idList sorts ids and formats the first few.
func idList(ids []uint64) string {
	const most = 8
	slices.Sort(ids)
	if len(ids) <= most {
		return fmt.Sprint(ids)
	}
	return fmt.Sprint(ids[:most]) + "…"
}
