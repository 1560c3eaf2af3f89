package node

import (
	"errors"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/settkv/sett/test/long"
)

// A low limit on open files reduces the number of connections. Only a limit that is too low for the data stops the start.
func TestClientsLeaveDescriptorsForData(t *testing.T) {
	for limit, want := range map[uint64]int{1 << 20: 16384, 4096: 4096 - 200 - spareDescriptors, 1024: 1024 - 200 - spareDescriptors} {
		if got, err := connsWithin(limit, 16384, 100); err != nil || got != want {
			t.Errorf("limit %d: %d connections, want %d: %v", limit, got, want, err)
		}
	}
	if got, err := connsWithin(700, 16384, 100); err != nil || got != minConns {
		t.Errorf("a limit of 700: %d connections: %v", got, err)
	}
	if _, err := connsWithin(500, 16384, 100); err == nil || !strings.Contains(err.Error(), "may open 500 files, but needs 676") {
		t.Errorf("a limit of 500: %v", err)
	}
	if _, err := connsWithin(600, 16384, 601); err == nil || !strings.Contains(err.Error(), "the 601 files of its data") {
		t.Errorf("more files than the limit: %v", err)
	}
}

// TestNodeRestartsUnderItsFileLimit: a limit that lets an empty node start also lets it start with as many files as it can open.
func TestNodeRestartsUnderItsFileLimit(t *testing.T) {
	for _, limit := range []int{spareDescriptors + minConns, 600, 1024} {
		for files := range limit {
			if got, err := connsWithin(uint64(limit), 16384, files); err != nil || got < minConns {
				t.Fatalf("limit %d, %d files: %d connections: %v", limit, files, got, err)
			}
		}
	}
}

// TestDataFilesAreCounted: the data directory may be a symbolic link to a volume with an unreadable lost+found, and hold
// links to data in memory. Data that was given up or upgraded does not count.
func TestDataFilesAreCounted(t *testing.T) {
	volume, link := t.TempDir(), filepath.Join(t.TempDir(), "data")
	for _, name := range []string{"1.sst", "2.sst", "1.vlog", "notes.txt"} {
		if err := os.WriteFile(filepath.Join(volume, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{lostPrefix + "20261222T000000.000Z", formerName, upgradeName} {
		closed := filepath.Join(volume, name)
		if err := errors.Join(os.Mkdir(closed, 0o700), os.WriteFile(filepath.Join(closed, "1.sst"), nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(os.Mkdir(filepath.Join(volume, "lost+found"), 0), os.Symlink(volume, link)); err != nil {
		t.Fatal(err)
	}
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	memory, err := os.MkdirTemp(memoryRoot, filepath.Base(memoryPrefix))
	long.Need(t, memoryRoot, err, os.ErrNotExist, os.ErrPermission, syscall.EROFS)
	t.Cleanup(func() { os.RemoveAll(memory) })
	if err := errors.Join(os.Symlink(memory, filepath.Join(volume, stateName)), os.WriteFile(filepath.Join(memory, "3.sst"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if limit.Cur < spareDescriptors+minConns {
		t.Skipf("SKIPPED: this process may open only %d files", limit.Cur)
	}
	want, err := connsWithin(limit.Cur, math.MaxInt, 4)
	if err != nil {
		t.Fatal(err)
	}
	n := &Node{dir: &dataDir{root: link}, log: slog.New(slog.DiscardHandler)}
	n.cfg.MaxConnections = math.MaxInt
	if got, err := n.maxConns(); got != want || err != nil {
		t.Errorf("%d connections, want %d: %v", got, want, err)
	}
}
