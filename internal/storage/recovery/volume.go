package recovery

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/settkv/sett/internal/base/files"
)

// hideFalseLogs renames the incidental files in dir whose names end in .vlog. Badger would treat them as value logs and
// fail to open. For example, macOS leaves ._000001.vlog beside 000001.vlog in archives and on file systems without
// extended attributes.
func hideFalseLogs(dir string) error {
	entries, _ := os.ReadDir(dir) // Badger creates a missing directory, and reports other errors
	for _, e := range entries {
		if path := filepath.Join(dir, e.Name()); files.Incidental(e.Name()) && filepath.Ext(path) == ".vlog" {
			if err := os.Rename(path, path+".ignored"); err != nil {
				return fmt.Errorf("%s is no value log, but its name ends like one; delete it: %w", path, err)
			}
		}
	}
	return nil
}
