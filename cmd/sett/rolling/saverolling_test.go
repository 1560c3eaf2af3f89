package rolling

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore/source"
	"github.com/settkv/sett/test/check"
)

// headerOnly is a backup without keys.
type headerOnly struct {
	kv.Backup
	header kv.BackupHeader
}

func (b headerOnly) Header() kv.BackupHeader { return b.header }
func (headerOnly) Next() bool                { return false }
func (headerOnly) Err() error                { return nil }

// The newest backups are kept, even if their revisions are lower.
func TestPruneKeepsTheNewest(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for age, name := range []string{"n1-7.backup", "n1-5.backup", "n1-900.backup", "n1-100.backup", "n1-x.backup", "n1-1-3.backup", "n2-1.backup"} {
		path := filepath.Join(dir, name)
		rev, _ := strconv.Atoi(strings.TrimSuffix(name[len("n1-"):], source.Suffix))
		var file bytes.Buffer
		_, err := backup.Write(&file, headerOnly{header: kv.BackupHeader{Revision: kv.Revision(max(rev, 1))}})
		check.Must(t, err)
		if err := os.WriteFile(path, file.Bytes(), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, time.Time{}, time.Unix(1_700_000_000-int64(age), 0)); err != nil {
			t.Fatal(err)
		}
	}
	r := SaveEach{Dir: dir, Keep: 2}
	// The one that was just made is kept, although the clock was set back before.
	if err := r.prune(t.Context(), Rolled{Node: "n1", File: filepath.Join(dir, "n1-900.backup")}); err != nil {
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

func TestPruneWithAPublicKeyKeepsTheBackupsOfOtherClusters(t *testing.T) {
	t.Parallel()
	key, err := backup.NewKey()
	check.Must(t, err)
	private, err := backup.ParseKeys(key)
	check.Must(t, err)
	r := SaveEach{Dir: t.TempDir(), Keep: 1}
	r.Secret, err = backup.ParseKeys([]byte(private.PublicKeys()))
	check.Must(t, err)
	receipts := map[string]string{"n1-1.backup": "own", "n1-2.backup": "lost", "n1-3.backup": ""}
	for name, cluster := range receipts {
		var file bytes.Buffer
		w, err := r.Secret.Encrypt(&file)
		check.Must(t, err)
		path := filepath.Join(r.Dir, name)
		check.Must(t, w.Close())
		check.Must(t, os.WriteFile(path, file.Bytes(), 0o600), os.WriteFile(receiptOf(path), []byte(cluster), 0o600))
	}
	check.Must(t, r.prune(t.Context(), Rolled{Node: "n1", File: "n1-4.backup", cluster: "own"}))
	for name, cluster := range receipts {
		if kept := files.Exists(filepath.Join(r.Dir, name)); kept == (cluster == "own") {
			t.Errorf("the backup of the cluster %q is kept: %t", cluster, kept)
		}
	}
}
