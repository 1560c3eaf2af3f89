package takeover

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/test/check"
)

func TestDatabaseThatLacksWritesOfItsLogIsRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	member{id: 1, applied: 5}.write(t, dir)
	check.Must(t, CheckDatabase(t.Context(), databaseIn(dir)))

	member{id: 1, applied: 5, last: 8}.write(t, dir)
	err := CheckDatabase(t.Context(), databaseIn(dir))
	if err == nil || !strings.Contains(err.Error(), "revision 6, but etcd's log goes on to revision 9") {
		t.Errorf("after a crash: %v", err)
	}
	link := filepath.Join(t.TempDir(), "link")
	check.Must(t, os.Symlink(databaseIn(dir), link))
	if CheckDatabase(t.Context(), link) == nil {
		t.Error("a symbolic link hides the log")
	}
	elsewhere := filepath.Join(t.TempDir(), "db")
	check.Must(t, os.Link(databaseIn(dir), elsewhere), CheckDatabase(t.Context(), elsewhere))
}
