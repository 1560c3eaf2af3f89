package engine

import (
	"path/filepath"
	"testing"
)

func TestResumedReaderKeepsTheBlocksButSeesNewCommits(t *testing.T) {
	e, want := rottable(t, func(*Config) {})
	resume := func(key string) {
		t.Helper()
		r := read(t, e)
		defer r.Close()
		r.Resume()
		if got, _, err := r.Get([]byte(key)); err != nil || string(got) != want[key] {
			t.Errorf("%s is %q, want %q (%v)", key, got, want[key], err)
		}
	}
	resume("k003")
	tables, err := filepath.Glob(filepath.Join(e.cfg.Dir, "*.sst"))
	must(t, err)
	for _, path := range tables { // from now on, only a copy in memory has the first block
		toggleBit(t, path, 100)
	}
	resume("k006")
	commitAll(t, e, "", put("k006", "new"))
	want["k006"] = "new"
	resume("k006")
}
