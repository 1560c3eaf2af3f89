package node

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/config"
)

// pluginBlock has every setting of a Badger plugin's configuration, with the plugin's defaults.
const pluginBlock = `
badger:
  enabled: true
  path: ./data/badger
  single_bucket_mode: true
  sync_writes: false
  memory_mode: false
  mem_table_size: 10485760 # 10 MiB
  num_mem_tables: 1
  num_level0_tables: 1
  num_level0_tables_stall: 2
  value_threshold: 1048576
  value_log_file_size: 1073741823
  value_log_max_entries: 1000000
  value_log_gc_enabled: true
  value_log_gc_interval_in_seconds: 120
  value_log_gc_discard_ratio: 0.5
`

func stopNode(t *testing.T, n *Node) {
	t.Helper()
	if err := n.Shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
}

func wantStartError(t *testing.T, cfg config.Config, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second) // a node with corrupt data waits forever
	defer cancel()
	n, err := Open(ctx, cfg, Options{Logger: slog.New(slog.DiscardHandler)})
	if err == nil {
		stopNode(t, n)
	}
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("the start ended with %v, want %q", err, want)
	}
}

func TestNodeRunsWithThePluginBlock(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("sett.yaml", []byte(pluginBlock), 0o600); err != nil {
		t.Fatal(err)
	}
	loaded, err := config.Load(config.Sources{Environ: []string{"SETT_CONFIG=sett.yaml", "SETT_ID=n1", "SETT_BOOTSTRAP_EXPECT=1"}})
	if err != nil {
		t.Fatal(err)
	}
	cfg := loaded.Config
	freeAddrs(&cfg)
	other := cfg
	other.DataDir = "other"

	n := openAlone(t, cfg)
	sendRequest(t, n, http.MethodPut, "kept")
	wantStartError(t, other, "belongs to server")
	stopNode(t, n)
	wantStartError(t, other, "belongs to server")
	if len(holding(t, "data/badger", "kept")) == 0 {
		t.Error("the value is not in badger.path")
	}
	if err := Inspect(io.Discard, cfg.DataDir, Inspection{Keys: true}); err != nil {
		t.Errorf("inspect: %v", err)
	}
	n = openAlone(t, cfg)
	defer stopNode(t, n)
	if got := sendRequest(t, n, http.MethodGet, ""); !strings.HasSuffix(got, "kept") {
		t.Errorf("after a restart: %s", got)
	}
}

func TestDataStoreMovesToBadgerPath(t *testing.T) {
	t.Parallel()
	cfg := aloneConfig(t)
	freeAddrs(&cfg)
	writeMarkers(t, cfg, "kept")
	from := filepath.Join(cfg.DataDir, stateName)
	for _, to := range []string{filepath.Join(t.TempDir(), "beside"), filepath.Join(cfg.DataDir, "inside")} {
		cfg.Badger.Path = to
		wantStartError(t, cfg, "move the content")
		if err := os.Remove(to); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
		n := openAlone(t, cfg)
		if got := sendRequest(t, n, http.MethodGet, ""); !strings.HasSuffix(got, "kept") {
			t.Errorf("in %s: %s", to, got)
		}
		stopNode(t, n)
		from = to
	}
	if target, err := os.Readlink(filepath.Join(cfg.DataDir, stateName)); target != "inside" {
		t.Errorf("a copy of the data directory would use %q: %v", target, err)
	}
}

func TestReseedEmptiesBadgerPath(t *testing.T) {
	t.Parallel()
	f, path := openTestDir(t, filepath.Join(t.TempDir(), "data")), t.TempDir()
	if err := f.placeData(path, "lost"); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(f.path(stateName, "CURRENT"), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := f.reseed("n1", "cluster"); err != nil {
		t.Fatal(err)
	}
	if names, err := storeEntries(path); len(names) > 0 || err != nil || !sameFile(f.path(stateName), path) {
		t.Errorf("badger.path holds %q, or is not in use: %v", names, err)
	}
	if kept, _ := filepath.Glob(filepath.Join(path, lostPrefix+"*", "CURRENT")); len(kept) != 1 {
		t.Errorf("the old data is kept as %q", kept)
	}
	if err := f.placeData(path, "new"); err != nil || !f.has(stateName, ownerPrefix+"new") {
		t.Errorf("the new server has not claimed badger.path: %v", err)
	}
}

// TestDataStoreOfAnotherServerIsRejected: badger.path has been given to a new data directory, and the old data directory returns.
// Its log must neither be applied to the other store, nor be dropped because of that store's snapshot.
func TestDataStoreOfAnotherServerIsRejected(t *testing.T) {
	t.Parallel()
	cfg := aloneConfig(t)
	freeAddrs(&cfg)
	cfg.Badger.Path = filepath.Join(t.TempDir(), "store")
	n := openAlone(t, cfg)
	sendRequest(t, n, http.MethodPut, "kept")
	stopNode(t, n)
	moved := cfg
	moved.Badger.Path += ".old"
	if err := os.Rename(cfg.Badger.Path, moved.Badger.Path); err != nil {
		t.Fatal(err)
	}
	other := cfg
	other.DataDir = t.TempDir()
	n = openAlone(t, other)
	sendRequest(t, n, http.MethodPut, "other")
	stopNode(t, n)

	const want = "belongs to server"
	wantStartError(t, cfg, want)
	if err := (Recovery{Dir: cfg.DataDir}).Run(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("a recovery, which follows the link: %v", err)
	}
	n = openAlone(t, moved)
	defer stopNode(t, n)
	if got := sendRequest(t, n, http.MethodGet, ""); got != "200 kept" {
		t.Errorf("with its own store: %s", got)
	}
}

// TestBadgerPathDoesNotChangeToForeignData: the directory may hold the database of another program, which a rebuild would move.
func TestBadgerPathDoesNotChangeToForeignData(t *testing.T) {
	t.Parallel()
	dir, first, second := t.TempDir(), t.TempDir(), t.TempDir()
	f := openTestDir(t, dir)
	if err := errors.Join(f.placeData(first, "server"), os.Mkdir(f.path(raftName), 0o700), os.WriteFile(filepath.Join(second, "MANIFEST"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := (&dataDir{root: dir}).placeData(second, "server"); err == nil || !sameFile(f.path(stateName), first) {
		t.Errorf("the node has left its data store: %v", err)
	}
	other := openTestDir(t, t.TempDir())
	for path, want := range map[string]string{first: "in use by another process", second: "is new"} {
		if err := other.placeData(path, "server"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("another data directory: %v, want %q", err, want)
		}
	}
}

func TestFailedRestoreLeavesBadgerPathEmpty(t *testing.T) {
	t.Parallel()
	opts := Options{Logger: slog.New(slog.DiscardHandler), HeartbeatTimeout: 100 * time.Millisecond}
	cfg := aloneConfig(t)
	freeAddrs(&cfg)
	broken := errors.New("broken file")
	for _, cfg.Badger.Path = range []string{t.TempDir(), filepath.Join(cfg.DataDir, "inside")} {
		if _, err := restoreOffline(t.Context(), cfg, opts, &oneKey{err: broken}); !errors.Is(err, broken) {
			t.Fatalf("a corrupt backup: %v", err)
		}
		if names, err := storeEntries(cfg.Badger.Path); len(names) > 0 || err != nil {
			t.Fatalf("badger.path holds %q: %v", names, err)
		}
	}
	if _, err := restoreOffline(t.Context(), cfg, opts, &oneKey{}); err != nil {
		t.Fatal(err)
	}
	other := cfg
	other.DataDir = t.TempDir()
	if _, err := restoreOffline(t.Context(), other, opts, &oneKey{}); err == nil {
		t.Error("a restore has used the data store of another node")
	}
	n := openAlone(t, cfg)
	defer stopNode(t, n)
	if got := sendRequest(t, n, http.MethodGet, ""); got != "200 v" {
		t.Error(got)
	}
}

// TestRebuildWithBadgerPathAtTheDefaultPlace: the directory state is then no link, so a rebuild moves it aside with its lock.
func TestRebuildWithBadgerPathAtTheDefaultPlace(t *testing.T) {
	t.Parallel()
	f := openTestDir(t, filepath.Join(t.TempDir(), "data"))
	path := f.path(stateName)
	failOn(t, f.placeData(path, "lost"))
	id, err := f.reseed("n1", "cluster")
	failOn(t, err)
	failOn(t, f.placeData(path, id.ServerID))
	if !f.has(stateName, ownerPrefix+id.ServerID) {
		t.Error("the new server has not claimed badger.path")
	}
	if err := openTestDir(t, t.TempDir()).placeData(path, id.ServerID); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Errorf("badger.path is not locked: %v", err)
	}
}

func TestUnmountedBadgerPathIsNoLostDisk(t *testing.T) {
	t.Parallel()
	cfg := aloneConfig(t)
	freeAddrs(&cfg)
	path := filepath.Join(t.TempDir(), "store")
	cfg.Badger.Path = path
	n := openAlone(t, cfg)
	sendRequest(t, n, http.MethodPut, "kept")
	stopNode(t, n)

	const want = "mount its volume"
	failOn(t, os.Rename(path, path+".volume"))
	wantStartError(t, cfg, want)
	failOn(t, os.Mkdir(path, 0o700)) // the mount point
	wantStartError(t, cfg, want)
	unset := cfg
	unset.Badger.Path = ""
	wantStartError(t, unset, want)

	failOn(t, os.Remove(path)) // fails if a start has written there
	failOn(t, os.Rename(path+".volume", path))
	n = openAlone(t, cfg)
	if got := sendRequest(t, n, http.MethodGet, ""); got != "200 kept" {
		t.Errorf("with its volume: %s", got)
	}
	stopNode(t, n)

	failOn(t, errors.Join(os.RemoveAll(path), os.Remove(filepath.Join(cfg.DataDir, stateName))))
	if err := openTestDir(t, cfg.DataDir).placeData(path, n.ServerID()); err != nil {
		t.Errorf("after the link was deleted, as the error advises: %v", err)
	}
}
