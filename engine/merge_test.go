package engine

import (
	"testing"

	"github.com/settkv/sett/internal/storage/tree"
	"github.com/settkv/sett/internal/testing/long"
)

// On a nearly full disk, a merge can have space for its first step and not for a later one. It is then retried every few
// seconds, and must not use up the rest of the disk.
func TestIncompleteMergesUseNoSpace(t *testing.T) {
	long.Test(t)
	e := openLayered(t, freshDir(t), func(*Config) {})
	size := func() uint64 {
		lsm, vlog := e.Sizes()
		return lsm + vlog
	}
	before := size()
	for range 3 {
		done, err := e.merge(t.Context(), func(s tree.MergeStep, _ uint64) bool { return s.Level == 0 })
		if done || err != nil {
			t.Fatalf("the merge is complete: %v, %v", done, err)
		}
	}
	if after := size(); after > before+64<<10 {
		t.Errorf("the files have grown from %d to %d KiB", before>>10, after>>10)
	}
}
