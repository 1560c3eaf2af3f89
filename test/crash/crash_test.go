package crash

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/settkv/sett/test/check"
)

// The writer appends to the log first, so no crash leaves a state that is ahead of the log.
func TestCopyShowsOneMoment(t *testing.T) {
	from, to := t.TempDir(), filepath.Join(t.TempDir(), "copy")
	check.Must(t, os.WriteFile(filepath.Join(from, "middle"), make([]byte, 1<<20), 0o600))
	grow := func(size int64) {
		for _, name := range []string{"log", "state"} {
			if err := os.Truncate(filepath.Join(from, name), size); err != nil {
				t.Error(err)
			}
		}
	}
	check.Must(t, os.WriteFile(filepath.Join(from, "log"), nil, 0o600))
	check.Must(t, os.WriteFile(filepath.Join(from, "state"), nil, 0o600))
	var writer sync.WaitGroup
	defer writer.Wait()
	begun := make(chan struct{})
	writer.Go(func() {
		close(begun)
		for size := range int64(10_000) {
			grow(size)
		}
	})
	<-begun
	check.Must(t, Copy(from, to))
	log, err := os.Stat(filepath.Join(to, "log"))
	check.Must(t, err)
	state, err := os.Stat(filepath.Join(to, "state"))
	check.Must(t, err)
	if state.Size() > log.Size() {
		t.Errorf("the state has %d bytes, and the log %d", state.Size(), log.Size())
	}
}
