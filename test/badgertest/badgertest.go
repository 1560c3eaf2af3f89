package badgertest

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/crash"
)

// Options returns the options of a small database.
func Options(dir string) badger.Options {
	return dbdir.BaseOptions(dir, 1<<20, dbdir.Logger(nil, "test")).WithValueThreshold(1 << 10).WithValueLogFileSize(4 << 20)
}

// Fill writes n keys in transactions of ten and returns the database, still open.
func Fill(t *testing.T, dir string, n int) *badger.DB {
	t.Helper()
	db, err := badger.Open(Options(dir))
	check.Must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	for i := 0; i < n; i += 10 {
		check.Must(t, db.Update(func(txn *badger.Txn) error {
			for j := i; j < i+10; j++ {
				check.Must(t, txn.Set(Key(j), bytes.Repeat([]byte{byte(j)}, 100)))
			}
			return nil
		}))
	}
	return db
}

// Key returns the key with number i. Keys sort by their numbers.
func Key(i int) []byte { return fmt.Appendf(nil, "key-%06d", i) }

// Crashed copies dir as a killed process leaves it, and returns the path of the copy.
func Crashed(t *testing.T, dir string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "db")
	check.Must(t, crash.Copy(dir, to))
	return to
}

// CountIn counts the keys in db that Key can return.
func CountIn(t *testing.T, db *badger.DB) int {
	t.Helper()
	n := 0
	check.Must(t, db.View(func(txn *badger.Txn) error {
		it := txn.NewIterator(badger.IteratorOptions{Prefix: []byte("key-")})
		defer it.Close()
		for it.Rewind(); it.Valid(); it.Next() {
			n++
		}
		return nil
	}))
	return n
}

// DeepOptions returns options with which a small database has many blocks and, after DB.Flatten, its tables on level
// 2.
func DeepOptions(dir string) badger.Options {
	return Options(dir).WithBlockSize(4 << 10).WithLevelOneSize(1 << 20)
}

// DeepKeys is the number of keys that Deep writes.
const DeepKeys = 16_000

// Deep creates a database of DeepKeys keys whose tables are all below levels 0 and 1.
func Deep(t *testing.T, change func(badger.Options) badger.Options) string {
	t.Helper()
	dir := t.TempDir()
	db, err := badger.Open(change(DeepOptions(dir)))
	check.Must(t, err)
	wb := db.NewWriteBatch()
	for i := range DeepKeys {
		check.Must(t, wb.Set(Key(i), Value(i)))
	}
	check.Must(t, wb.Flush(), db.Close()) // Close writes all data to tables
	db, err = badger.Open(change(DeepOptions(dir)))
	check.Must(t, err)
	check.Must(t, db.Flatten(1), db.Close())
	return dir
}

// Value returns 256 bytes that depend only on i and don't compress.
func Value(i int) []byte {
	rnd := rand.New(rand.NewPCG(uint64(i), 0))
	b := make([]byte, 0, 256)
	for range cap(b) / 8 {
		b = binary.LittleEndian.AppendUint64(b, rnd.Uint64())
	}
	return b
}

// Plain is the change of options that changes nothing.
func Plain(o badger.Options) badger.Options { return o }

// FlipBit changes a bit of a file in place.
func FlipBit(t *testing.T, path string, bit int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	check.Must(t, err)
	var b [1]byte
	_, readErr := f.ReadAt(b[:], bit/8)
	b[0] ^= 1 << (bit % 8)
	_, err = f.WriteAt(b[:], bit/8)
	check.Must(t, readErr, err, f.Close())
}

// Eventually waits until cond returns true, and fails the test after 20 s.
func Eventually(t *testing.T, what string, cond func() bool) {
	t.Helper()
	for end, tick := time.Now().Add(20*time.Second), time.Tick(2*time.Millisecond); !cond(); <-tick {
		if time.Now().After(end) {
			t.Fatalf("it does not happen that %s", what)
		}
	}
}

// SkipIfNullSyncs skips the test unless a sync of the null device fails.
func SkipIfNullSyncs(t *testing.T) {
	t.Helper()
	null, err := os.Open(os.DevNull)
	check.Must(t, err)
	defer null.Close()
	if null.Sync() == nil {
		t.Skip("SKIPPED: this system syncs " + os.DevNull)
	}
}
