package source

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
)

// emptyBackup is a backup without keys.
type emptyBackup struct{ header kv.BackupHeader }

func (b emptyBackup) Header() kv.BackupHeader { return b.header }
func (emptyBackup) Next() bool                { return false }
func (emptyBackup) Entry() *kv.BackupEntry    { return nil }
func (emptyBackup) Err() error                { return nil }
func (emptyBackup) Close()                    {}

// backupOf returns a compressed backup of the revisions after base.
func backupOf(t *testing.T, base, revision kv.Revision) io.Reader {
	t.Helper()
	var b bytes.Buffer
	header := kv.BackupHeader{ClusterID: "c", Node: "n1", Base: base, Revision: revision}
	if _, err := backup.WriteCompressed(&b, emptyBackup{header}); err != nil {
		t.Error(err)
	}
	return &b
}

// loggedFile records its Close.
type loggedFile struct {
	io.Reader
	close func()
}

func (f loggedFile) Close() error { f.close(); return nil }

func TestFilesOfChainAreOpenedWhenNeeded(t *testing.T) {
	t.Parallel()
	var log []string
	chain := Chain{}
	for base := range kv.Revision(2) {
		chain.files = append(chain.files, restore.File{Open: func(context.Context) (io.ReadCloser, error) {
			log = append(log, fmt.Sprint("open ", base))
			return loggedFile{backupOf(t, base, base+1), func() { log = append(log, fmt.Sprint("close ", base)) }}, nil
		}})
	}
	if _, err := chain.Verify(t.Context(), nil); err != nil || !slices.Equal(log, []string{"open 0", "close 0", "open 1", "close 1"}) {
		t.Errorf("%q, %v", log, err)
	}
}
