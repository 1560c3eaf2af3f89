package backups

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// The newest backups are kept, also those of a new cluster, whose revisions are low again.
func TestPruneKeepsTheNewest(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for age, name := range []string{"n1-7.backup", "n1-5.backup", "n1-900.backup", "n1-100.backup", "n1-x.backup", "n1-1-3.backup", "n2-1.backup"} {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, time.Time{}, time.Unix(1_700_000_000-int64(age), 0)); err != nil {
			t.Fatal(err)
		}
	}
	r := Rolling{Dir: dir, Keep: 2}
	// The one that was just made is kept, although the clock was set back before.
	if err := r.prune(Rolled{Node: "n1", File: filepath.Join(dir, "n1-900.backup")}); err != nil {
		t.Fatal(err)
	}
	left, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil {
		t.Fatal(err)
	}
	for i := range left {
		left[i] = filepath.Base(left[i])
	}
	if want := []string{"n1-1-3.backup", "n1-7.backup", "n1-900.backup", "n1-x.backup", "n2-1.backup"}; !slices.Equal(left, want) {
		t.Errorf("left %q, want %q", left, want)
	}
}
