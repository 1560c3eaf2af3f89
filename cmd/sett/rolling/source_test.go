package rolling

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

type withHeader struct {
	noKeys
	header kv.BackupHeader
}

func (b withHeader) Header() kv.BackupHeader { return b.header }

func save(t *testing.T, path, cluster string, rev kv.Revision) {
	var file bytes.Buffer
	_, err := backup.Write(&file, withHeader{header: kv.BackupHeader{ClusterID: cluster, Revision: rev}})
	check.Must(t, err, os.WriteFile(path, file.Bytes(), 0o600))
}

func TestRewrittenFileAndPipeAreOtherSources(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "all.backup")
	for _, address := range []string{path, filepath.Dir(path), "-", "s3://bucket/all.backup"} {
		save(t, path, "one", 1)
		before := NewSource([]string{address}, nil)
		save(t, path, "another", 1)
		if NewSource([]string{address}, nil) == before {
			t.Errorf("%s passes for the same backup", address)
		}
	}
}
