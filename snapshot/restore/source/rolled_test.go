package source

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

func TestDirectoryStandsForTheNewestBackupOfItsOnlyCluster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	save := func(cluster string, rev kv.Revision) string {
		var file bytes.Buffer
		_, err := backup.Write(&file, emptyBackup{kv.BackupHeader{ClusterID: cluster, Revision: rev}})
		path := filepath.Join(dir, fmt.Sprintf("n1-%d.backup", rev))
		check.Must(t, err, os.WriteFile(path, file.Bytes(), 0o600))
		return path
	}
	refused := func(cause string) {
		t.Helper()
		if got, err := NewestRolled(t.Context(), dir, nil); !strings.Contains(fmt.Sprint(err), cause) {
			t.Errorf("got %+v, %v; want an error with %q", got, err, cause)
		}
	}
	want := save("lost", 10)
	save("lost", 9)
	if got, err := NewestRolled(t.Context(), dir, nil); err != nil || got.Name != filepath.Base(want) {
		t.Errorf("got %+v, %v", got, err)
	}
	check.Must(t, os.Truncate(want, 3))
	refused("n1-10.backup is unreadable")
	save("new", 10)
	refused("another cluster")
}
