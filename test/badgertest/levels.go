package badgertest

import (
	"testing"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/test/check"
)

// SmallLevels returns a change of the options after which each level holds only twice as much as the one above. The
// tables are just big enough for transactions with a value of 64 KiB.
func SmallLevels(levelOneBytes int64) func(badger.Options) badger.Options {
	return func(o badger.Options) badger.Options {
		o = o.WithMaxTableSize(512 << 10).WithValueThreshold(72 << 10).WithBlockSize(1 << 10)
		return o.WithNumLevelZeroTables(1).WithLevelOneSize(levelOneBytes).WithLevelSizeMultiplier(2)
	}
}

// UsesDeepestLevel reports whether the database in dir has a table on the last level of its tree. It may be open.
func UsesDeepestLevel(t *testing.T, dir string) bool {
	t.Helper()
	manifest, err := dbdir.ReadManifest(dir)
	check.Must(t, err)
	deepest := Options(dir).MaxLevels - 1
	return len(manifest.Levels) > deepest && len(manifest.Levels[deepest].Tables) > 0
}
