package dbdir

import (
	"errors"
	"fmt"
	"math"
	"os"
)

// FreeBytes returns an error, so that no database is opened for writing. The stores rely on synced directories and on the
// deletion of open files, and Windows has neither.
func FreeBytes(dir string) (uint64, error) {
	return 0, fmt.Errorf("keep a database in %s on Windows: %w", dir, errors.ErrUnsupported)
}

// ContentEnd returns an offset beyond the end of every file.
func ContentEnd(*os.File) int64 { return math.MaxInt64 / 2 }
