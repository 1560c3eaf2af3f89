package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

// importSource is a kv.Backup of items at one revision.
type importSource struct {
	rev   kv.Revision
	items []kv.Item
	entry kv.BackupEntry
}

func (s *importSource) Header() kv.BackupHeader {
	return kv.BackupHeader{Revision: s.rev, CreatedAt: codec.TimeOf(1 << 42)}
}
func (s *importSource) Entry() *kv.BackupEntry { return &s.entry }
func (*importSource) Err() error               { return nil }
func (*importSource) Close()                   {}
func (s *importSource) Next() bool {
	if len(s.items) == 0 {
		return false
	}
	s.entry.Item, s.items = s.items[0], s.items[1:]
	return true
}

func TestImportKeepsRevisions(t *testing.T) {
	t.Parallel()
	var items []kv.Item
	for i := range 300 {
		it := kv.Item{
			Key: fmt.Sprintf("dir%d/%03d", i/100, i), Value: bytes.Repeat([]byte{byte(i)}, i*i),
			CreateRevision: kv.Revision(1 + i), ModRevision: kv.Revision(1 + 2*i), Version: uint64(1 + i%7),
		}
		if i%3 == 0 {
			it.ContentType, it.ExpiresAt = "text/plain", codec.TimeOf(uint64(5000+i))
		}
		items = append(items, it)
	}
	m := newMachine(t)
	m.batchBytes = 1 << 20
	if err := m.Import(t.Context(), &importSource{rev: 700, items: items}); err != nil {
		t.Fatal(err)
	}
	if info := m.Info(); info.Revision != 701 || info.Oldest != 701 || info.Keys != 300 || info.Clock != codec.TimeOf(1<<42) {
		t.Errorf("%+v", info)
	}
	if err := m.Scrub(t.Context()); err != nil {
		t.Error(err)
	}
	b, err := m.Backup(kv.BackupQuery{}, "n1")
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	for _, want := range items {
		if !b.Next() || !reflect.DeepEqual(b.Entry().Item, want) {
			t.Fatalf("key %s has changed: %v", want.Key, b.Err())
		}
	}
	if _, err := m.Backup(kv.BackupQuery{ReadOptions: kv.ReadOptions{Revision: 700}}, "n1"); !errors.Is(err, kv.ErrCompacted) {
		t.Errorf("a read of the source's revision: %v", err)
	}
	if err := m.Import(t.Context(), &importSource{}); err == nil {
		t.Error("a store with data has accepted an import")
	}
}

func TestImportRejectsKeysThatCannotBeStored(t *testing.T) {
	t.Parallel()
	for message, change := range map[string]func(*kv.Item){
		"shorter name": func(it *kv.Item) { it.Key = strings.Repeat("k", kv.MaxKeyBytesBound+1) },
		"out of order": func(it *kv.Item) { it.Key = "a" },
		"don't fit":    func(it *kv.Item) { it.ModRevision = 6 },
		"version is 0": func(it *kv.Item) { it.Version = 0 },
		"out of range": func(it *kv.Item) { it.ContentType = "\n" },
	} {
		items := []kv.Item{{Key: "a", CreateRevision: 1, ModRevision: 1, Version: 1}, {Key: "b", CreateRevision: 2, ModRevision: 5, Version: 2}}
		change(&items[1])
		if err := newMachine(t).Import(t.Context(), &importSource{rev: 5, items: items}); err == nil || !strings.Contains(err.Error(), message) {
			t.Errorf("got %v, want %q", err, message)
		}
	}
}
