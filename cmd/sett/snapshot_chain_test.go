package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/restore/source"
)

// rangeBackup is a backup without keys that has a given header.
type rangeBackup struct {
	emptyBackup
	header kv.BackupHeader
}

func (b rangeBackup) Header() kv.BackupHeader { return b.header }

// backupOf returns a backup of the revisions after base.
func backupOf(t *testing.T, cluster string, base, revision kv.Revision, compressed bool) []byte {
	t.Helper()
	write := backup.Write
	if compressed {
		write = backup.WriteCompressed
	}
	var b bytes.Buffer
	if _, err := write(&b, rangeBackup{header: kv.BackupHeader{ClusterID: cluster, Node: "n1", Base: base, Revision: revision}}); err != nil {
		t.Error(err)
	}
	return b.Bytes()
}

func writeBackupFile(t *testing.T, dir, name string, content []byte) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// newChainNode starts a fake node of cluster "c" at revision 9, and returns the environment of its clients. A restore
// reports the number of its files as its keys.
func newChainNode(t *testing.T) []string {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Sett-Node", "n1")
		if r.Method == http.MethodGet {
			since, _ := strconv.ParseUint(r.FormValue("since"), 10, 64)
			_, _ = w.Write(backupOf(t, "c", kv.Revision(since), 9, true))
			return
		}
		b, err := backup.NewReader(r.Body)
		if err == nil {
			for b.Next() {
			}
			err = b.Err()
		}
		if err != nil {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprintf(w, `{"status":400,"code":%q,"detail":"bad backup"}`, kv.CodeInvalidArgument)
			return
		}
		fmt.Fprintf(w, `{"revision":10,"keys":%d,"sha256":"%x"}`, b.Summary().Files, b.SHA256())
	}))
	t.Cleanup(node.Close)
	return []string{"SETT_ENDPOINTS=" + node.URL}
}

func TestBackupsFromStandardInput(t *testing.T) {
	t.Parallel()
	env := newChainNode(t)
	in := string(slices.Concat(backupOf(t, "c", 0, 3, true), backupOf(t, "c", 3, 5, false)))
	last := writeBackupFile(t, t.TempDir(), "last", backupOf(t, "c", 5, 7, true))
	for _, tt := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"snapshot", "verify", "-", last}, exitDone, "up to revision 7"},
		{[]string{"snapshot", "inspect", "-"}, exitDone, "1 to 5"},
		{[]string{"restore", "-", last}, exitDone, "restored 3 keys"},
		{[]string{"snapshot", "verify", "-", "-"}, exitUsage, "only once"},
		{[]string{"snapshot", "verify", "--pass-file", "-", "-"}, exitUsage, "both"},
	} {
		if r := runNoted(t, in, env, tt.args...); r.code != tt.code || !strings.Contains(r.out+r.stderr, tt.want) {
			t.Errorf("%q: %+v; want %q", tt.args, r, tt.want)
		}
	}
}

func TestCorruptFileOfChainIsNamed(t *testing.T) {
	t.Parallel()
	env := newChainNode(t)
	flip := func(b []byte) []byte { b[len(b)-10]++; return b }
	for name, change := range map[string]func([]byte) []byte{
		"empty": func([]byte) []byte { return nil }, "short": func(b []byte) []byte { return b[:len(b)-3] }, "flipped": flip,
		"foreign": func([]byte) []byte { return backupOf(t, "c", 20, 21, true) },
	} {
		for _, compressed := range []bool{false, true} {
			dir := t.TempDir()
			for bad := range 3 {
				var paths []string
				for i, base := range []kv.Revision{0, 1, 2} {
					content := backupOf(t, "c", base, base+1, compressed)
					if i == bad {
						content = change(content)
					}
					paths = append(paths, writeBackupFile(t, dir, fmt.Sprint(i, ".backup"), content))
				}
				for _, command := range []string{"verify", "restore"} {
					culprit := paths[bad]
					if name == "foreign" && bad == 0 && command == "verify" { // it may begin with an increment
						culprit = paths[1]
					}
					if r := sett(t, "", env, append([]string{"snapshot", command}, paths...)...); r.code != exitOther || !strings.Contains(r.stderr, culprit+": ") {
						t.Errorf("%s, file %d %s, compressed %v: %+v", command, bad, name, compressed, r)
					}
				}
			}
		}
	}
}

func TestSaveSinceFile(t *testing.T) {
	t.Parallel()
	env, dir := newChainNode(t), t.TempDir()
	content := slices.Concat(backupOf(t, "c", 0, 3, true), backupOf(t, "c", 3, 5, true))
	base, next := writeBackupFile(t, dir, "base", content), filepath.Join(dir, "next")
	for since, want := range map[string]string{
		writeBackupFile(t, dir, "other", backupOf(t, "d", 0, 3, true)): `cluster "d"`,
		writeBackupFile(t, dir, "cut", content[:len(content)-3]):       "truncated",
		"yesterday": "want a revision, or the file",
		next:        "would replace",
	} {
		r := sett(t, "", env, "backup", "--since", since, next)
		if r.code == exitDone || !strings.Contains(r.stderr, want) || input.Stat(next) != nil {
			t.Errorf("--since %s: %+v; want %q and no file", since, r, want)
		}
	}
	for _, since := range []string{base, "-", "5"} {
		if r := sett(t, string(content), env, "backup", "--force", "--rate", "1MiB", "--since", since, next); r.code != exitDone {
			t.Errorf("--since %s: %+v", since, r)
		}
		if r := sett(t, "", nil, "snapshot", "verify", base, next); !strings.Contains(r.out, "up to revision 9") {
			t.Errorf("after --since %s: %+v", since, r)
		}
	}
}

func TestMistakesWithBackupFilesAreNamed(t *testing.T) {
	t.Parallel()
	env, dir := newChainNode(t), t.TempDir()
	export := writeBackupFile(t, dir, "export", []byte(`{"key":"a"}`))
	for want, args := range map[string][]string{
		"gzip":             {"restore", writeBackupFile(t, dir, "packed", []byte("\x1f\x8b\x08"))},
		"PowerShell":       {"restore", writeBackupFile(t, dir, "redirected", []byte("\xff\xfe(\x00"))},
		"in place of":      {"backup", "--since", export, filepath.Join(dir, "next")},
		"snapshot inspect": {"snapshot", "list", export},
		"create or mount":  {"backup", filepath.Join(dir, "missing", "all")},
	} {
		if r := sett(t, "", env, args...); r.code == exitDone || !strings.Contains(r.stderr, want) {
			t.Errorf("%q: %+v; want %q", args, r, want)
		}
	}
}

func TestListShowsChains(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, content := range map[string][]byte{
		"sun": backupOf(t, "c", 0, 3, true), "mon": backupOf(t, "c", 3, 5, false), "tue": backupOf(t, "c", 5, 7, true),
		"thu": backupOf(t, "c", 8, 9, true), "fri": backupOf(t, "c", 9, 10, true), "other": backupOf(t, "d", 3, 4, true),
		"sealed": []byte("age-encryption.org/v1\n"), "bad.backup": nil, "notes.txt": []byte("no backup"), "._sun.backup": {0},
	} {
		writeBackupFile(t, dir, name, content)
	}
	var out struct{ Backups []source.Listed }
	r := sett(t, "", nil, "snapshot", "list", "--output", "json", dir)
	if err := json.Unmarshal([]byte(r.out), &out); err != nil {
		t.Fatal(r, err)
	}
	var got []string
	for _, b := range out.Backups {
		got = append(got, fmt.Sprint(b.Name, " ", b.Kind, " <", b.Continues, " ", b.Restorable))
	}
	want := []string{
		"bad.backup unreadable < false", "sealed encrypted < false", "sun full < true", "mon incremental <sun true",
		"tue incremental <mon true", "thu incremental < false", "fri incremental < false", "other incremental < false",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	if r := sett(t, "", []string{"SETT_BACKUP_TARGET=" + dir}, "snapshot", "list"); !strings.Contains(r.out, "missing: a chain up to revision 8") {
		t.Errorf("%+v", r)
	}
}
