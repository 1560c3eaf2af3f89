package main

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// emptyBackup is a backup without keys.
type emptyBackup struct{}

func (emptyBackup) Header() kv.BackupHeader {
	return kv.BackupHeader{ClusterID: "c", Node: "n1", Revision: 7}
}
func (emptyBackup) Next() bool             { return false }
func (emptyBackup) Entry() *kv.BackupEntry { return nil }
func (emptyBackup) Err() error             { return nil }
func (emptyBackup) Close()                 {}

// newBackupNode returns a fake node that responds to each request with an empty backup.
func newBackupNode(t *testing.T) *httptest.Server {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Sett-Node", "n1")
		w.Header().Set("Content-Encoding", "zstd")
		if _, err := backup.WriteCompressed(w, emptyBackup{}); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(node.Close)
	return node
}

func TestSnapshotsInBuckets(t *testing.T) {
	backend := s3mem.New()
	if err := backend.CreateBucket("backups"); err != nil {
		t.Fatal(err)
	}
	bucket := httptest.NewServer(gofakes3.New(backend).Server())
	defer bucket.Close()
	node := newBackupNode(t)
	t.Setenv("AWS_ENDPOINT_URL", bucket.URL)
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_REGION", "us-east-1")
	const file = "s3://backups/some/directory/all.backup"
	for _, tt := range []struct {
		command string
		code    int
		want    string
	}{
		{"save " + file, 0, "saved revision 7"},
		{"save " + file, 1, "exists; choose another name"},
		{"save --force " + file, 0, "saved revision 7"},
		{"verify " + file, 0, "complete: 0 entries up to revision 7"},
		{"inspect " + file, 0, "revisions  1 to 7"},
		{"list s3://backups/some/directory", 0, "all.backup  full"},
		{"verify s3://backups/none", 1, "does not exist"},
	} {
		r := sett(t, "", []string{"SETT_ENDPOINTS=" + node.URL}, append([]string{"snapshot"}, strings.Fields(tt.command)...)...)
		if r.code != tt.code || !strings.Contains(r.out+r.stderr, tt.want) {
			t.Errorf("%s: code %d, %s%s; want %d, %s", tt.command, r.code, r.out, r.stderr, tt.code, tt.want)
		}
	}
}

func TestChainFetchesCredentialsOnce(t *testing.T) {
	var fetches atomic.Int32
	cloud := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if base, err := strconv.Atoi(strings.TrimPrefix(r.URL.Path, "/backups/")); err == nil {
			http.ServeContent(w, r, "", time.Now(), bytes.NewReader(backupOf(t, "c", kv.Revision(base), kv.Revision(base+1), true)))
			return
		}
		fetches.Add(1)
		fmt.Fprint(w, `{"AccessKeyId":"key","SecretAccessKey":"secret","Expiration":"2200-01-01T00:00:00Z"}`)
	}))
	defer cloud.Close()
	t.Setenv("AWS_ENDPOINT_URL", cloud.URL)
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", cloud.URL)
	t.Setenv("AWS_REGION", "us-east-1")
	r := sett(t, "", nil, "snapshot", "verify", "s3://backups/0", "s3://backups/1", "s3://backups/2")
	if r.code != exitDone || fetches.Load() != 1 {
		t.Errorf("%+v after %d fetches", r, fetches.Load())
	}
}

// A node that ends while it sends a backup is no mistake in the command line.
func TestBackupBreaksOff(t *testing.T) {
	t.Parallel()
	var file bytes.Buffer
	if _, err := backup.WriteCompressed(&file, emptyBackup{}); err != nil {
		t.Fatal(err)
	}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Sett-Node", "n1")
		w.Header().Set("Content-Encoding", "zstd")
		if _, err := w.Write(file.Bytes()[:file.Len()/2]); err != nil {
			t.Error(err)
		}
		if err := http.NewResponseController(w).Flush(); err != nil {
			t.Error(err)
		}
		panic(http.ErrAbortHandler)
	}))
	defer node.Close()
	path := filepath.Join(t.TempDir(), "backup")
	if r := sett(t, "", []string{"SETT_ENDPOINTS=" + node.URL}, "snapshot", "save", path); r.code != exitOther {
		t.Errorf("%+v", r)
	}
}

// Scripts must be able to tell a corrupt file from a wrong command line, wherever the corruption is.
func TestCorruptBackups(t *testing.T) {
	t.Parallel()
	var file bytes.Buffer
	if _, err := backup.Write(&file, emptyBackup{}); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "backup")
	env := []string{"SETT_ENDPOINTS=" + newFake(t).URL}
	for _, n := range long.Size([]int{file.Len() - 1}, []int{0, 10, file.Len() - 1}) {
		if err := os.WriteFile(path, file.Bytes()[:n], 0o600); err != nil {
			t.Fatal(err)
		}
		for _, command := range []string{"snapshot verify", "snapshot inspect", "snapshot restore --dry-run", "node restore --data-dir " + t.TempDir()} {
			if r := sett(t, "", env, append(strings.Fields(command), path)...); r.code != exitOther || !strings.Contains(r.stderr, "truncated") {
				t.Errorf("%s: %d bytes: %+v", command, n, r)
			}
		}
	}
}
