package recovery

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"testing"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/test/badgertest"
	"github.com/settkv/sett/test/crash"
	"github.com/settkv/sett/test/long"
)

func count(t *testing.T, dir string) int {
	t.Helper()
	db, err := badger.Open(badgertest.Options(dir))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	return badgertest.CountIn(t, db)
}

// TestRecoverLeavesNothingToReplay: after Recover all data is in tables, and the next open replays nothing.
func TestRecoverLeavesNothingToReplay(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const n = 30_000 // several memtables
	dir := t.TempDir()
	badgertest.Fill(t, dir, n)
	dir = badgertest.Crashed(t, dir)
	if dbdir.WasCleanClose(dir) {
		t.Fatal("a crashed database looks cleanly closed")
	}
	inspected := false
	if err := RecoverInspect(badgertest.Options(dir), func(db *badger.DB) error {
		inspected = true
		if got := badgertest.CountIn(t, db); got != n {
			t.Errorf("inspect sees %d keys, want %d", got, n)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if !inspected {
		t.Fatal("not inspected")
	}
	if !dbdir.WasCleanClose(dir) {
		t.Fatal("a recovered database is not cleanly closed")
	}
	if err := dbdir.CheckTables(dir, true); err != nil {
		t.Fatal(err)
	}
	// Without the value logs, all keys are still there: their values are below the threshold.
	vlogs, err := filepath.Glob(filepath.Join(dir, "*.vlog"))
	if err != nil || len(vlogs) == 0 {
		t.Fatal(vlogs, err)
	}
	for _, v := range vlogs {
		if err := os.Remove(v); err != nil {
			t.Fatal(err)
		}
	}
	if got := count(t, dir); got != n {
		t.Fatalf("%d keys after the recovery, want %d", got, n)
	}
}

// TestRecoverKeepsHistory: Recover drops no version of a key in a managed database.
func TestRecoverKeepsHistory(t *testing.T) {
	dir := t.TempDir()
	opt := badgertest.Options(dir)
	db, err := badger.OpenManaged(opt)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	const versions = 200
	for ts := uint64(1); ts <= versions; ts++ {
		txn := db.NewTransactionAt(math.MaxUint64, true)
		if err := txn.Set([]byte("k"), fmt.Appendf(nil, "%d", ts)); err != nil {
			t.Fatal(err)
		}
		if err := txn.CommitAt(ts, nil); err != nil {
			t.Fatal(err)
		}
		txn.Discard()
	}
	dir = badgertest.Crashed(t, dir)
	opt = badgertest.Options(dir)
	for range 2 {
		if err := Recover(opt); err != nil {
			t.Fatal(err)
		}
	}
	db, err = badger.OpenManaged(opt)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for ts := uint64(1); ts <= versions; ts++ {
		txn := db.NewTransactionAt(ts, false)
		item, err := txn.Get([]byte("k"))
		if err != nil {
			t.Fatalf("version %d: %v", ts, err)
		}
		v, err := item.ValueCopy(nil)
		if err != nil || string(v) != fmt.Sprint(ts) {
			t.Fatalf("version %d reads %q, %v", ts, v, err)
		}
		txn.Discard()
	}
}

// TestRecoverInAnyDirectory: the path of a directory may contain the special characters of patterns.
func TestRecoverInAnyDirectory(t *testing.T) {
	killed := filepath.Join(t.TempDir(), "node[1]")
	dir := t.TempDir()
	badgertest.Fill(t, dir, 100)
	if err := crash.Copy(dir, killed); err != nil {
		t.Fatal(err)
	}
	if err := Recover(badgertest.Options(killed)); err != nil {
		t.Fatal(err)
	}
	if n := count(t, killed); n != 100 {
		t.Errorf("%d keys", n)
	}
}

func TestRecoverOfAnEmptyDirectory(t *testing.T) {
	dir := t.TempDir()
	missing := filepath.Join(dir, "missing")
	for _, d := range []string{dir, missing} {
		if err := RecoverInspect(badgertest.Options(d), func(*badger.DB) error {
			t.Error("inspect was called")
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if err := dbdir.CheckTables(d, true); err != nil {
			t.Fatal(err)
		}
		if !dbdir.WasCleanClose(d) {
			t.Error("not clean")
		}
	}
	if _, err := os.Stat(missing); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the directory was made: %v", err)
	}
}

func TestRecoverReportsInspection(t *testing.T) {
	dir := t.TempDir()
	badgertest.Fill(t, dir, 10).Close()
	boom := errors.New("boom")
	if err := RecoverInspect(badgertest.Options(dir), func(*badger.DB) error { return boom }); !errors.Is(err, boom) {
		t.Fatalf("got %v", err)
	}
	if err := Recover(badgertest.Options(dir)); err != nil { // the database must have been closed
		t.Fatal(err)
	}
}

// TestRecoveryMemtable: the memtable of a recovery open is at least eight times the normal size, unless the log is
// too small to fill it.
func TestRecoveryMemtable(t *testing.T) {
	for _, c := range []struct {
		memtables   int
		table, vlog int64
		want        int64
	}{
		{2, 16 << 20, 0, 16 << 20},
		{2, 16 << 20, 4 << 20, 32 << 20},
		{2, 16 << 20, 1 << 30, 128 << 20},
		{2, 64 << 20, 1 << 30, 512 << 20},
		{5, 64 << 20, 1 << 30, 11 * 64 << 20},
		{2, 8 << 20, 1 << 30, 128 << 20}, // may have been 16 MiB when the log was written
	} {
		dir := t.TempDir()
		f, err := os.Create(filepath.Join(dir, "000001.vlog"))
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(f.Truncate(c.vlog), f.Close()); err != nil {
			t.Fatal(err)
		}
		o, err := recoveryOptions(dbdir.BaseOptions(dir, c.table, dbdir.Logger(nil, "")).WithMaxTableSize(c.table).WithNumMemtables(c.memtables))
		if err != nil {
			t.Fatal(err)
		}
		if o.MaxTableSize != c.want {
			t.Errorf("%+v: memtable of %d", c, o.MaxTableSize)
		}
		if o.NumCompactors != 0 || o.CompactL0OnClose || !o.Truncate || o.NumLevelZeroTablesStall < 1<<20 {
			t.Errorf("%+v: %+v", c, o)
		}
	}
}

// TestFailedOpenIsNoCleanClose: Badger removes its file with the process id also after a failed open. WasCleanClose
// must still return false, or the next start would not check the value logs of the crash.
func TestFailedOpenIsNoCleanClose(t *testing.T) {
	dir := t.TempDir()
	badgertest.Fill(t, dir, 100)
	killed := badgertest.Crashed(t, dir)
	opt := badgertest.Options(killed).WithEncryptionKey(bytes.Repeat([]byte{1}, 16))
	if err := Guard(opt, func() error {
		_, err := badger.Open(opt)
		return err
	}); err == nil {
		t.Fatal("opened with the wrong key")
	}
	if dbdir.WasCleanClose(killed) {
		t.Error("the crash is forgotten")
	}
}
