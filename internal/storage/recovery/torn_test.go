package recovery

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/test/badgertest"
	"github.com/settkv/sett/test/long"
)

func seeded(t *testing.T) *rand.Rand {
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	return rand.New(rand.NewPCG(seed, 0))
}

// syncedLog returns a value log that was written with SyncWrites, the check for it, and the offset at which each
// transaction ends. With restarts, the database is reopened in between, which leaves gaps in the timestamps. About half of
// the logs are encrypted.
func syncedLog(t *testing.T, rnd *rand.Rand, transactions int, restarts bool) (b []byte, check logCheck, ends []int) {
	t.Helper()
	dir := t.TempDir()
	path := filepath.Join(dir, "000000.vlog")
	opt := badgertest.Options(dir).WithSyncWrites(true)
	if rnd.IntN(2) == 0 {
		opt = opt.WithEncryptionKey(bytes.Repeat([]byte{1}, 32))
	}
	db, err := badger.Open(opt)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { db.Close() }()
	ends = []int{dbdir.LogHeaderBytes}
	for n := range transactions {
		if restarts && rnd.IntN(8) == 0 {
			if err := db.Close(); err != nil {
				t.Fatal(err)
			}
			if db, err = badger.Open(opt); err != nil {
				t.Fatal(err)
			}
		}
		most := []int{50, 500, 5000, 20000}[rnd.IntN(4)]
		if err := db.Update(func(txn *badger.Txn) error {
			for i := range 1 + rnd.IntN(12) {
				value := make([]byte, rnd.IntN(most))
				if rnd.IntN(5) > 0 {
					for j := range value {
						value[j] = byte(rnd.Uint32())
					}
				}
				if err := txn.Set(fmt.Appendf(nil, "%d-%d", n, i), value); err != nil {
					return err
				}
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		ends = append(ends, int(info.Size()))
	}
	if b, err = os.ReadFile(path); err != nil {
		t.Fatal(err)
	}
	keys, err := dbdir.DataKeys(opt, badger.Manifest{})
	if err != nil {
		t.Fatal(err)
	}
	return b, logCheck{newest: true, synced: true, keys: keys}, ends
}

// tear returns b as a power cut may leave it during the write of b[from:]: some sectors or pages of that part, and
// perhaps its end, are missing.
func tear(rnd *rand.Rand, b []byte, from int) []byte {
	b = bytes.Clone(b)
	unit := []int{sectorBytes, 4096}[rnd.IntN(2)]
	keep := rnd.Float64()
	for at := from; at < len(b); {
		end := min(at-at%unit+unit, len(b))
		if rnd.Float64() > keep {
			clear(b[at:end])
		}
		at = end
	}
	if rnd.IntN(2) == 0 {
		b = b[:from+rnd.IntN(len(b)-from+1)]
	}
	return b
}

// TestTornWriteIsNotCorruption: the last write was not acknowledged, so the log is valid whichever parts of that write are
// missing.
func TestTornWriteIsNotCorruption(t *testing.T) {
	rnd := seeded(t)
	for range 8 {
		b, synced, ends := syncedLog(t, rnd, 1+rnd.IntN(10), false)
		for range 200 {
			last := 1 + rnd.IntN(len(ends)-1)
			from := ends[last-1]
			torn := tear(rnd, b[:ends[last]], from)
			if at, what := synced.findCorruption(torn); what != "" || at < from {
				t.Fatalf("transaction %d, from %d to %d, torn at %d of %d: %s", last, from, ends[last], at, len(torn), what)
			}
		}
	}
}

// TestLostSectorIsCorruption: a sector of zeros among acknowledged transactions is corruption and not a torn write, even if
// only one transaction follows.
func TestLostSectorIsCorruption(t *testing.T) {
	rnd := seeded(t)
	tried := 0
	for range 8 {
		b, synced, ends := syncedLog(t, rnd, 2+rnd.IntN(10), true)
		for range 200 {
			last := 2 + rnd.IntN(len(ends)-2)
			at := rnd.IntN(ends[last-1])
			at -= at % sectorBytes
			lost := bytes.Clone(b[:ends[last]])
			clear(lost[at:min(at+sectorBytes, ends[last-1])])
			if bytes.Equal(lost, b[:ends[last]]) {
				continue
			}
			tried++
			if _, what := synced.findCorruption(lost); what == "" {
				t.Fatalf("the sector at %d is lost, transactions end at %d: no corruption", at, ends[:last+1])
			}
		}
	}
	if tried < 300 {
		t.Errorf("only %d sectors", tried)
	}
}

// TestFlippedByteIsCorruption: every changed byte is found. The only exception is the last transaction: if its value
// contains a sector of zeros, the corruption looks like a torn write.
func TestFlippedByteIsCorruption(t *testing.T) {
	rnd := seeded(t)
	for range 8 {
		b, synced, ends := syncedLog(t, rnd, 1+rnd.IntN(10), true)
		for range 300 {
			last := 1 + rnd.IntN(len(ends)-1)
			flipped := bytes.Clone(b[:ends[last]])
			at := dbdir.LogHeaderBytes + rnd.IntN(ends[last]-dbdir.LogHeaderBytes)
			flipped[at] ^= byte(1 + rnd.IntN(255))
			if at >= ends[last-1] && missingSector(flipped, ends[last-1], ends[last]) >= 0 {
				continue
			}
			if _, what := synced.findCorruption(flipped); what == "" {
				t.Fatalf("byte %d is %#x instead of %#x, transactions end at %d: no corruption", at, flipped[at], b[at], ends[:last+1])
			}
		}
	}
}

// TestRecoverTornWrite: after a torn write that classify accepts, Badger opens the database with all acknowledged data.
func TestRecoverTornWrite(t *testing.T) {
	rnd := seeded(t)
	const acked = 200
	dir := t.TempDir()
	opt := badgertest.Options(dir).WithSyncWrites(true)
	db, err := badger.Open(opt)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	write := func(from, n int) {
		if err := db.Update(func(txn *badger.Txn) error {
			for i := from; i < from+n; i++ {
				if err := txn.Set(badgertest.Key(i), bytes.Repeat([]byte{1}, 1+rnd.IntN(3000))); err != nil {
					return err
				}
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	for i := 0; i < acked; i += 10 {
		write(i, 10)
	}
	name := "000000.vlog"
	before, err := os.Stat(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	write(acked, 10)
	for range 20 {
		crashed := badgertest.Crashed(t, dir)
		b, err := os.ReadFile(filepath.Join(crashed, name))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(crashed, name), tear(rnd, b, int(before.Size())), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := RecoverInspect(badgertest.Options(crashed), func(db *badger.DB) error {
			if n := badgertest.CountIn(t, db); n != acked && n != acked+10 {
				return errors.New(fmt.Sprint(n, " keys"))
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
}
