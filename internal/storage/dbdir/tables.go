package dbdir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/settkv/sett/internal/base/files"
)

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

// TableFiles lists the ids of the table files in dir and counts its value logs.
func TableFiles(dir string) (ids map[uint64]bool, vlogs int, err error) {
	entries, err := files.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, 0, nil
	}
	if err != nil {
		return nil, 0, err
	}
	ids = make(map[uint64]bool)
	for _, e := range entries {
		switch filepath.Ext(e.Name()) {
		case ".vlog":
			vlogs++
		case ".sst":
			// Badger never creates a name that is no number, and ignores it.
			if id, err := strconv.ParseUint(strings.TrimSuffix(e.Name(), ".sst"), 10, 64); err == nil {
				ids[id] = true
			}
		}
	}
	return ids, vlogs, nil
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
