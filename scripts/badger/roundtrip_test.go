package badger

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"iter"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	procs "github.com/settkv/sett/scripts/badger/_procs"
)

const settProgram = "../../bin/sett"

// trip is the round trip of one version of Badger.
type trip struct {
	version string
	open    func(t *testing.T, dir string) database
	keys    int
}

func TestRoundTrip(t *testing.T) {
	const few = 10_000
	many := few
	if os.Getenv("TEST_LONG") == "1" {
		many = 1_000_000
	}
	for _, r := range []trip{{"v2", openV2, many}, {"v3", openV3, few}, {"v4", openV4, many}} {
		t.Run(r.version, r.run)
	}
}

func (r trip) run(t *testing.T) {
	dir := t.TempDir()
	full, increment, export := filepath.Join(dir, "full"), filepath.Join(dir, "increment"), filepath.Join(dir, "export")
	original := r.backUp(t, full, increment)
	defer original.Close()

	cluster := procs.NewCluster(t, settProgram, 3)
	for _, n := range cluster.Nodes {
		must(t, n.Start("--bootstrap-expect", "3", "--join", procs.Join(cluster.Nodes)))
	}
	sett(t, cluster, "import", full)
	sett(t, cluster, "import", increment)
	sett(t, cluster, "export", "--format", "badger", export)

	restoredDir := t.TempDir()
	r.badger(t, "restore", "--dir", restoredDir, "--backup-file", export)
	restored := r.open(t, restoredDir)
	defer restored.Close()
	r.compare(t, restored, original)

	// The other ways in and out: sett restore, and DB.Load from HTTP.
	sett(t, cluster, "put", "extra", "1")
	sett(t, cluster, "restore", "--force", export)
	resp, err := http.Get(cluster.Nodes[2].URL + "/v1/snapshot?format=badger&timeout=2m")
	must(t, err)
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK || resp.Header.Get("Sett-Note") != "" {
		t.Fatalf("%s, with the headers %q", resp.Status, resp.Header)
	}
	loaded := r.open(t, t.TempDir())
	defer loaded.Close()
	must(t, loaded.Load(resp.Body, 16))
	r.compare(t, loaded, original)

	// A restore raises the revisions by trillions. Badger's next versions must be above them.
	later := r.changes(101)
	loaded.write(later)
	original.write(later)
	r.compare(t, loaded, original)
}

// backUp fills a database, saves a full backup, changes the database, and saves an incremental backup. Badger's program
// makes only full ones.
func (r trip) backUp(t *testing.T, full, increment string) database {
	dir := t.TempDir()
	db := r.open(t, dir)
	db.write(r.changes(1))
	db.write(r.changes(3))
	version, err := db.Backup(io.Discard, 0)
	must(t, err)
	must(t, db.Close())
	r.badger(t, "backup", "--dir", dir, "--backup-file", full)

	db = r.open(t, dir)
	db.write(r.changes(7))
	var file bytes.Buffer
	_, err = db.Backup(&file, version)
	must(t, err)
	must(t, os.WriteFile(increment, file.Bytes(), 0o600))
	return db
}

// changes changes every step-th key. It deletes or expires a tenth of them, and other ones for each step. More than
// r.keys stay alive.
func (r trip) changes(step int) iter.Seq[entry] {
	now := uint64(time.Now().Unix())
	return func(yield func(entry) bool) {
		for i := 0; i < r.keys*9/8; i += step {
			e := entry{key: fmt.Append(nil, "user/", i), value: fmt.Appendf(nil, "%d of %d", i, step)}
			if i%11 < 4 {
				e.key = binary.LittleEndian.AppendUint64(nil, uint64(i))
				e.value = bytes.Repeat(e.key, (i+step)%13) // some are empty
			}
			if i%100_000 == 1 {
				e.value = bytes.Repeat([]byte{0xff, byte(step)}, 1<<20) // all versions keep it in the value log
			}
			if i%17 < 8 {
				e.userMeta = byte(i + step)
			}
			switch (i + step) % 20 {
			case 0:
				e.deleted = true
			case 1:
				e.expiresAt = now - 60
			case 2, 3, 4:
				e.expiresAt = now + 24*60*60 + uint64(i)
			}
			if !yield(e) {
				return
			}
		}
	}
}

func (r trip) compare(t *testing.T, copied, original database) {
	t.Helper()
	next, stop := iter.Pull(copied.live)
	defer stop()
	equal := 0
	for want := range original.live {
		got, _ := next()
		if !bytes.Equal(got.key, want.key) || !bytes.Equal(got.value, want.value) ||
			got.userMeta != want.userMeta || got.expiresAt != want.expiresAt {
			t.Fatalf("after %d equal keys:\n got %s\nwant %s", equal, got, want)
		}
		equal++
	}
	extra, more := next()
	if more {
		t.Fatalf("only the copy has %s", extra)
	}
	if equal < r.keys {
		t.Fatalf("the original has %d keys, want at least %d", equal, r.keys)
	}
	t.Logf("%d keys are equal", equal)
}

func (e entry) String() string {
	return fmt.Sprintf("%q = %.40q, metadata %d, expiry %d", e.key, e.value, e.userMeta, e.expiresAt)
}

// badger runs Badger's own program.
func (r trip) badger(t *testing.T, args ...string) {
	t.Helper()
	tool := []string{"tool", "github.com/dgraph-io/badger/" + r.version + "/badger"}
	out, err := procs.Run(t.Context(), "go", append(tool, args...)...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func sett(t *testing.T, cluster *procs.Cluster, args ...string) {
	t.Helper()
	start := time.Now()
	out, err := procs.Output(t.Context(), cluster.Command(settProgram, append(args, "--timeout", "2m")...))
	must(t, err)
	t.Logf("sett %s, %.1f s: %s", args[0], time.Since(start).Seconds(), out)
}

func must(t *testing.T, err error) {
	if err != nil {
		t.Helper()
		t.Fatal(err)
	}
}
