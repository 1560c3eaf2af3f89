//go:build unix

package recovery

import (
	"os/exec"
	"sync"
	"testing"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/test/check"
)

// Each start of a node closes its databases and opens them again. A program that embeds the node may start other
// programs meanwhile.
func TestReopenWhileChildProcessesStart(t *testing.T) {
	var starters sync.WaitGroup
	t.Cleanup(starters.Wait)
	for range 4 {
		starters.Go(func() {
			for t.Context().Err() == nil {
				if err := exec.Command("true").Run(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	opt := dbdir.BaseOptions(t.TempDir(), 1<<20, dbdir.Logger(nil, "")).WithSyncWrites(false)
	for range 50 {
		db, err := OpenManaged(opt)
		check.Must(t, err)
		check.Must(t, db.Close())
	}
}
