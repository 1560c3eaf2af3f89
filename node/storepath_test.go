package node

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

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

func wantRefusal(t *testing.T, cfg config.Config, want string) {
	t.Helper()
	n, err := Open(t.Context(), cfg, Options{Logger: slog.New(slog.DiscardHandler)})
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
	request(t, n, http.MethodPut, "kept")
	wantRefusal(t, other, "in use by another process")
	stopNode(t, n)
	wantRefusal(t, other, "data folder other is new")
	if len(holding(t, "data/badger", "kept")) == 0 {
		t.Error("the value is not in badger.path")
	}
	if err := Inspect(io.Discard, cfg.DataDir, Inspection{Keys: true}); err != nil {
		t.Errorf("inspect: %v", err)
	}
	n = openAlone(t, cfg)
	defer stopNode(t, n)
	if got := request(t, n, http.MethodGet, ""); !strings.HasSuffix(got, "kept") {
		t.Errorf("after a restart: %s", got)
	}
}

func TestDataStoreMovesToBadgerPath(t *testing.T) {
	cfg := aloneConfig(t)
	freeAddrs(&cfg)
	writeMarkers(t, cfg, "kept")
	from := filepath.Join(cfg.DataDir, stateName)
	for _, to := range []string{filepath.Join(t.TempDir(), "beside"), filepath.Join(cfg.DataDir, "inside")} {
		cfg.Badger.Path = to
		wantRefusal(t, cfg, "move the content")
		if err := os.Remove(to); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
		n := openAlone(t, cfg)
		if got := request(t, n, http.MethodGet, ""); !strings.HasSuffix(got, "kept") {
			t.Errorf("in %s: %s", to, got)
		}
		stopNode(t, n)
		from = to
	}
	if target, err := os.Readlink(filepath.Join(cfg.DataDir, stateName)); target != "inside" {
		t.Errorf("a copy of the data folder would use %q: %v", target, err)
	}
}

func TestReseedEmptiesBadgerPath(t *testing.T) {
	f, path := openTestFolder(t, filepath.Join(t.TempDir(), "data")), t.TempDir()
	if err := f.placeData(path); err != nil {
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
}
