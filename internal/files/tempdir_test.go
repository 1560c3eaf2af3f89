//go:build unix

package files

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/settkv/sett/test/check"
)

func TestOnlyAbandonedTempDirsAreRemoved(t *testing.T) {
	parent := t.TempDir()
	open := func() *TempDir {
		d, err := OpenTempDir(parent, "test-")
		check.Must(t, err)
		t.Cleanup(func() { check.Must(t, d.Close()) })
		return d
	}
	used, killed := open(), open()
	starting := open()
	check.Must(t, killed.lock.Close())
	check.Must(t, starting.lock.Close())
	check.Must(t, os.Remove(starting.Path))
	open()
	for d, stays := range map[*TempDir]bool{used: true, killed: false, starting: true} {
		if _, err := os.Stat(filepath.Dir(d.Path)); (err == nil) != stays {
			t.Errorf("%s should stay: %t, but got %v", d.Path, stays, err)
		}
	}
}
