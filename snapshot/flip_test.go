package snapshot

import (
	"bytes"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

// flipIn flips one bit in the middle of value, and reports whether b has that value.
func flipIn(b []byte, value string) bool {
	at := bytes.Index(b, []byte(value))
	if at >= 0 {
		b[at+len(value)/2] ^= 1
	}
	return at >= 0
}

// leaderWith returns a machine whose value lies amid several blocks, so that opening a table does not read it.
func leaderWith(t *testing.T, value string) *machine {
	t.Helper()
	m := startMachine(t, nil)
	for _, key := range "abcdefghijklmnopqrstuvwxyz" {
		var filler string
		for range 400 {
			filler += rand.Text()
		}
		m.put(filler, string(key))
	}
	m.put(value, "middle")
	check.Must(t, m.takeSnapshot())
	return m
}

func TestBitFlippedOnTheWayIsNotInstalled(t *testing.T) {
	value := rand.Text()
	leader, follower := leaderWith(t, value), startMachine(t, nil)
	follower.fill(5)
	check.Must(t, follower.takeSnapshot())
	meta, stream := leader.stream()
	if !flipIn(stream, value) {
		t.Fatal("the stream lacks the value")
	}
	if _, err := receive(follower.store, meta, bytes.NewReader(stream)); !errors.Is(err, kv.ErrCorruption) {
		t.Errorf("%v, want corruption", err)
	}
	holds(t, follower.store, follower)
}

// A disk that changes data also stops its node, which keeps the old database.
func TestBitFlippedOnTheReceiversDiskIsNotInstalled(t *testing.T) {
	value := rand.Text()
	leader, follower := leaderWith(t, value), startMachine(t, func(c *StoreConfig) { c.OnFatal = nil })
	follower.fill(5)
	check.Must(t, follower.takeSnapshot())
	meta, stream := leader.stream()
	current, flipped := follower.store.generation().dir, false
	follower.store.cfg.step = func(name string) {
		if name != "install: database closed" {
			return
		}
		tables, _ := filepath.Glob(filepath.Join(follower.store.cfg.Dir, "*", dbName, "*.sst")) // the pattern is valid
		for _, path := range tables {
			b, err := os.ReadFile(path)
			if filepath.Dir(filepath.Dir(path)) != current && err == nil && flipIn(b, value) {
				flipped = os.WriteFile(path, b, 0o600) == nil
			}
		}
	}
	_, err := receive(follower.store, meta, bytes.NewReader(stream))
	if !flipped || !errors.Is(err, engine.ErrCorrupt) {
		t.Fatalf("flipped %v: %v, want corruption", flipped, err)
	}
	holds(t, follower.store, follower)
}
