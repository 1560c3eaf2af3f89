package etcdfile

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/internal/storage/scratch"
	"github.com/settkv/sett/kv"
)

var now = time.Unix(1e9, 0)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func key(name string, rev kv.Revision, value string) kv.BackupEntry {
	return kv.BackupEntry{Item: kv.Item{Key: name, Value: []byte(value), CreateRevision: 2, ModRevision: rev, Version: 3}}
}

func build(t *testing.T, rev kv.Revision, entries ...kv.BackupEntry) *Snapshot {
	t.Helper()
	b, err := NewBuilder(kv.BackupHeader{Revision: rev}, now, Disk{t.TempDir(), func() int64 { return math.MaxInt64 }})
	must(t, err)
	t.Cleanup(b.Close)
	for _, e := range entries {
		must(t, b.Add(&e))
	}
	s, err := b.Finish(Auth{})
	must(t, err)
	return s
}

// open writes s, and returns it as a database that bbolt has checked.
func open(t *testing.T, s *Snapshot) *bbolt.Tx {
	t.Helper()
	var out bytes.Buffer
	must(t, s.Write(&out))
	content := out.Bytes()[:s.Size()]
	if sum := sha256.Sum256(content); !bytes.Equal(sum[:], out.Bytes()[s.Size():]) {
		t.Fatal("the file does not end with its SHA-256")
	}
	path := filepath.Join(t.TempDir(), "db")
	must(t, os.WriteFile(path, content, 0o600))
	db, err := bbolt.Open(path, 0, &bbolt.Options{NoSync: true})
	must(t, err)
	tx, err := db.Begin(true)
	must(t, err)
	t.Cleanup(func() { _, _ = tx.Rollback(), db.Close() })
	for err := range tx.Check() {
		t.Error(err)
	}
	return tx
}

func TestKeysAreSortedByRevisionAcrossRuns(t *testing.T) {
	t.Parallel()
	var entries []kv.BackupEntry
	for i := range 3000 {
		size := []int{0, 10, 3000, 20_000}[i%4]
		if i%1500 == 7 {
			size = runBytes + i
		}
		entries = append(entries, key(fmt.Sprintf("%05d", i), kv.Revision(2+i*37%50), strings.Repeat(string(rune('a'+i%26)), size)))
	}
	s := build(t, 51, entries...)
	seen := map[string]bool{}
	must(t, open(t, s).Bucket([]byte(KeyBucket)).ForEach(func(k, v []byte) error {
		var got mvccpb.KeyValue
		must(t, proto.Unmarshal(v, &got))
		var i int
		_, err := fmt.Sscanf(string(got.Key), "%d", &i)
		want := entries[i].Item
		if !bytes.Equal(got.Value, want.Value) || got.ModRevision != int64(want.ModRevision) || binary.BigEndian.Uint64(k) != uint64(want.ModRevision) || got.CreateRevision != 2 || got.Version != 3 {
			t.Fatalf("the key %s under %x differs", got.Key, k)
		}
		seen[want.Key] = true
		return err
	}))
	if len(seen) != len(entries) || len(s.b.changes.runs) < 5 {
		t.Errorf("%d of %d keys, from %d runs", len(seen), len(entries), len(s.b.changes.runs))
	}
}

func TestBoltCanShrinkTreesOfEveryShape(t *testing.T) {
	t.Parallel()
	for _, leaves := range []int{0, 1, 2, fanout + 1, fanout + 2, 2*fanout + 1} {
		var entries []kv.BackupEntry
		for i := range leaves {
			entries = append(entries, key(fmt.Sprint(i), 2, strings.Repeat("v", leafBytes/2)))
		}
		tx := open(t, build(t, kv.Revision(min(leaves+1, 2)), entries...))
		keys := tx.Bucket([]byte(KeyBucket))
		if n := keys.Stats().KeyN; n != leaves {
			t.Errorf("%d keys, want %d", n, leaves)
		}
		must(t, keys.Delete(ChangeKey(2, uint64(leaves-1))))
		must(t, tx.Commit())
	}
}

func TestExpiriesBecomeLeasesAndLossesAreNoted(t *testing.T) {
	t.Parallel()
	expiring := func(name string, left time.Duration) kv.BackupEntry {
		e := key(name, 2, "")
		e.Item.ExpiresAt, e.Item.ContentType = now.Add(left), "text/plain"
		return e
	}
	const taken = firstExpiryLease + 60
	s := build(t, 9, kv.BackupEntry{Item: kv.Item{Lease: taken}, LeaseTTL: 1500 * time.Millisecond, LeaseOwner: "app"},
		expiring("a", time.Minute), expiring("b", -time.Hour), expiring("c", time.Minute-time.Millisecond))
	tx := open(t, s)
	var got []string
	must(t, tx.Bucket([]byte(KeyBucket)).ForEach(func(k, v []byte) error {
		var it mvccpb.KeyValue
		must(t, proto.Unmarshal(v, &it))
		lease := tx.Bucket([]byte(LeaseBucket)).Get(binary.BigEndian.AppendUint64(nil, uint64(it.Lease)))
		got = append(got, fmt.Sprintf("%d%s %s %v", k[7], k[ChangeKeyBytes:], it.Key, lease[max(0, len(lease)-1):]))
		return nil
	}))
	if want := "2 a [60], 2 b [1], 2 c [60], 9t  []"; strings.Join(got, ", ") != want || tx.Bucket([]byte(LeaseBucket)).Stats().KeyN != 3 {
		t.Errorf("got %q, want %s, and 3 leases", got, want)
	}
	for _, want := range []string{"3 keys have lost their content type", "3 keys with a TTL", "1 leases have lost their owner"} {
		if !strings.Contains(strings.Join(s.Notes, "\n"), want) {
			t.Errorf("the notes %q lack %q", s.Notes, want)
		}
	}
}

func TestScratchFileIsChecked(t *testing.T) {
	t.Parallel()
	s := build(t, 2, key("a", 2, "top secret"))
	stored, err := io.ReadAll(io.NewSectionReader(s.b.scratch, 0, s.b.scratch.Size()))
	must(t, err)
	changed, err := scratch.Open(t.TempDir())
	must(t, err)
	defer changed.Close()
	s.b.changes.scratch = changed
	_, err = changed.Write(bytes.Replace(stored, []byte("top"), []byte("tip"), 1))
	if must(t, err); s.Write(io.Discard) == nil {
		t.Error("a changed scratch file gave a snapshot")
	}
}

func TestDiskSpaceIsCheckedFirstAndMeanwhile(t *testing.T) {
	t.Parallel()
	free := int64(1000)
	disk := Disk{t.TempDir(), func() int64 { return free }}
	if _, err := NewBuilder(kv.BackupHeader{Bytes: 1001}, now, disk); !errors.Is(err, kv.ErrDiskFull) {
		t.Errorf("too much data: %v", err)
	}
	b, err := NewBuilder(kv.BackupHeader{Revision: 2, Bytes: 10}, now, disk)
	must(t, err)
	defer b.Close()
	free = 0
	if _, err := b.Finish(Auth{}); !errors.Is(err, kv.ErrDiskFull) {
		t.Errorf("a disk that has filled up: %v", err)
	}
}
