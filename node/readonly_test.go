package node

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/files"
)

func TestReadingACrashedDirectoryChangesNothing(t *testing.T) {
	t.Parallel()
	cfg := aloneConfig(t)
	freeAddrs(&cfg)
	dir := loseQuorum(t, cfg)
	failOn(t, os.WriteFile(filepath.Join(dir, raftName, "votes"+files.TempSuffix), []byte("half"), 0o600))
	before := dirContent(t, dir)
	var out strings.Builder
	failOn(t, Inspect(&out, dir, Inspection{Keys: true, Log: true}))
	for _, want := range []string{"did not stop cleanly", "\nraft log: entries 1 to ", "ghost at 127.0.0.1:1", "\nkey \"k\""} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, &out)
		}
	}
	if _, index, err := LastEntry(dir, nil); err != nil || index == 0 {
		t.Errorf("last entry %d, %v", index, err)
	}
	if after := dirContent(t, dir); !maps.Equal(before, after) {
		t.Errorf("the directory has changed from\n%v to\n%v", before, after)
	}

	// The volume of badger.path is not mounted.
	state, missing := filepath.Join(dir, stateName), filepath.Join(t.TempDir(), "unmounted")
	failOn(t, os.RemoveAll(state))
	failOn(t, os.Symlink(missing, state))
	if err := Inspect(&out, dir, Inspection{}); err == nil || !strings.Contains(err.Error(), missing) {
		t.Errorf("the error does not name the missing directory: %v", err)
	}
}
