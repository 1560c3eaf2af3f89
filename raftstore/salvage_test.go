package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/hashicorp/raft"
)

// closedLog stores each entry in the place of those from its index on. It returns the directory of the log's database,
// the content of its value log, and the paths of that and of the only table.
func closedLog(t *testing.T, keys [][]byte, logs ...*raft.Log) (dir string, content []byte, paths [2]string) {
	t.Helper()
	cfg := testConfig(t, t.TempDir())
	cfg.EncryptionKeys = keys
	s := mustOpen(t, cfg)
	for _, l := range logs {
		if err := errors.Join(s.Logs().DeleteRange(l.Index, 100), s.Logs().StoreLog(l)); err != nil {
			t.Fatal(err)
		}
	}
	mustClose(t, s)
	dir = filepath.Join(cfg.Dir, "log")
	paths = [2]string{filepath.Join(dir, "000000.vlog"), filepath.Join(dir, "000001.sst")}
	content, err := os.ReadFile(paths[0])
	if err != nil {
		t.Fatal(err)
	}
	return dir, content, paths
}

func named(index, term uint64, data string) *raft.Log {
	return &raft.Log{Index: index, Term: term, Data: []byte(data)}
}

// salvaged returns the data of the entries that continue the entry after, which is of term 1.
func salvaged(t *testing.T, dir string, keys [][]byte, after uint64) string {
	t.Helper()
	s, err := Salvage(dir, keys, 0)
	_, last, aroundErr := s.Around(after, 1)
	if err := errors.Join(err, aroundErr); err != nil {
		t.Fatal(err)
	}
	var got []string
	for i := after + 1; i <= last; i++ {
		e, _, _ := s.Entry(i)
		got = append(got, string(e.Data))
	}
	return strings.Join(got, " ")
}

func TestSalvageNeedsOnlyTheTablesOrTheValueLog(t *testing.T) {
	keys := [][]byte{bytes.Repeat([]byte{1}, 32)}
	for lost := range 2 {
		dir, _, paths := closedLog(t, keys, named(1, 1, "a"), named(2, 1, "b"), named(3, 1, "old"), named(4, 1, "old"),
			named(3, 2, "c"))
		if err := errors.Join(os.Remove(paths[lost]), os.Remove(filepath.Join(dir, "MANIFEST"))); err != nil {
			t.Fatal(err)
		}
		if got := salvaged(t, dir, keys, 1); got != "b c" {
			t.Errorf("salvaged %q", got)
		}
	}
}

func TestSalvageDoesNotContinueAReplacedEntry(t *testing.T) {
	dir, b, paths := closedLog(t, nil, named(1, 1, "a"), named(2, 1, "stale"), named(2, 2, "fresh"), named(3, 2, "c"))
	stale := b[bytes.Index(b, []byte("stale")):]
	clear(stale[bytes.Index(stale, []byte("!badger!txn")):bytes.Index(stale, []byte("fresh"))])
	if err := errors.Join(os.WriteFile(paths[0], b, 0o600), os.Remove(paths[1])); err != nil {
		t.Fatal(err)
	}
	if got := salvaged(t, dir, nil, 1); got != "stale" {
		t.Errorf("salvaged %q", got)
	}
}

func TestSalvageTakesNoEntryFromAValue(t *testing.T) {
	_, other, _ := closedLog(t, nil, entries(1, 5, 1, 10)...)
	dir, b, paths := closedLog(t, nil, named(1, 1, "a"), named(2, 1, "a file: "+string(other)), named(3, 1, "c"))
	clear(b[20:bytes.Index(b, []byte("a file: "))])
	if err := errors.Join(os.WriteFile(paths[0], b, 0o600), os.Remove(paths[1])); err != nil {
		t.Fatal(err)
	}
	if got := salvaged(t, dir, nil, 2); got != "c" {
		t.Errorf("salvaged %q", got)
	}
}

func TestEntriesOfEachMsgpackVersionAreReadable(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	db, err := badger.Open(badger.DefaultOptions(filepath.Join(cfg.Dir, "log")).WithLogger(nil).WithMaxTableSize(1 << 20))
	if err != nil {
		t.Fatal(err)
	}
	const (
		v055 = "\xaf\x01\x00\x00\x00\x0e\xdc\xe5\xe8\x00\x00\x00\x00\x05\x00\x00"
		v115 = "\xa8\x00\x00\x00\x14eS\xf1\x00"
	)
	small, big := "\xa4data", "\xda\x08\x00"+strings.Repeat("data", 512)
	forms := [][2]string{{v055, small}, {v115, small}, {v055, big}, {v115, big}}
	for i, f := range forms {
		stored := fmt.Appendf(nil, "\x86\xaaAppendedAt%s\xa4Data%s\xaaExtensions\xc0\xa5Index%c\xa4Term\x02\xa4Type\x00",
			f[0], f[1], i+1)
		err = errors.Join(err, db.Update(func(txn *badger.Txn) error { return txn.Set(entryKey(uint64(i+1)), stored) }))
	}
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	s := mustOpen(t, cfg)
	defer mustClose(t, s)
	for i := range forms {
		var l raft.Log
		err := s.Logs().GetLog(uint64(i+1), &l)
		if err != nil || !bytes.HasPrefix(l.Data, []byte("data")) || l.AppendedAt.Unix() != 1700000000 {
			t.Errorf("entry %d is %+v: %v", i+1, l, err)
		}
	}
}

func TestSystemErrorInBadgersWordsIsNoCorruption(t *testing.T) {
	for _, cause := range []error{syscall.EIO, syscall.ENOMEM, syscall.ENOLCK, syscall.ENOTCONN} {
		if err := readError(1, errors.New("Unable to read: "+cause.Error())); errors.Is(err, ErrCorrupt) {
			t.Error(err)
		}
	}
}
