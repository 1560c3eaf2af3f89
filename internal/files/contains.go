package files

import (
	"os"
	"path/filepath"
)

// Contains reports whether path is the directory dir or lies below it, by any name. path need not exist.
func Contains(dir, path string) bool {
	outer, err := os.Stat(dir)
	if err != nil {
		return false
	}
	if linked, err := filepath.EvalSymlinks(path); err == nil {
		path = linked
	}
	path, err = filepath.Abs(path)
	for last := ""; err == nil && path != last; last, path = path, filepath.Dir(path) {
		if info, err := os.Stat(path); err == nil && os.SameFile(outer, info) {
			return true
		}
	}
	return false
}
