package node

import (
	"errors"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/files"
)

// litter puts into each directory what file systems and tools leave there. check fails the test if any of it is gone.
func litter(t *testing.T, dirs ...string) (check func()) {
	t.Helper()
	var paths []string
	for _, dir := range dirs {
		for _, name := range []string{"lost+found/#12", ".snapshot/hourly.0/000001.sst", ".DS_Store", ".nfs0001", "..data/x", ".keep", "System Volume Information/x"} {
			path := filepath.Join(dir, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("x"), 0o600)); err != nil {
				t.Fatal(err)
			}
			paths = append(paths, path)
		}
	}
	return func() {
		t.Helper()
		for _, path := range paths {
			if _, err := os.Stat(path); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestIncidentalFilesDoNoHarmAndStay(t *testing.T) {
	t.Parallel()
	cfg := aloneConfig(t)
	cfg.HTTPAddr, cfg.RaftAddr, cfg.GossipAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.HTTPAdvertise, cfg.RaftAdvertise, cfg.GossipAdvertise = "127.0.0.1:0", "", ""
	cfg.Badger.Path = t.TempDir()
	check := litter(t, cfg.DataDir, cfg.Badger.Path)
	if size, err := files.DirBytes(cfg.DataDir); size != 0 || err != nil || countFiles(cfg.DataDir) != 0 {
		t.Errorf("a new volume has %d bytes and %d data files: %v", size, countFiles(cfg.DataDir), err)
	}

	opts := Options{Logger: slog.New(slog.DiscardHandler), HeartbeatTimeout: 100 * time.Millisecond}
	broken := errors.New("broken file")
	if _, err := restoreOffline(t.Context(), cfg, opts, &oneKey{err: broken}); !errors.Is(err, broken) {
		t.Fatalf("a corrupt backup: %v", err)
	}
	check()
	if _, err := restoreOffline(t.Context(), cfg, opts, &oneKey{}); err != nil {
		t.Fatal(err)
	}
	// An archive that was made on macOS has such a file beside each other one.
	if err := os.WriteFile(filepath.Join(cfg.DataDir, raftName, "log", "._000000.vlog"), []byte("attributes"), 0o600); err != nil {
		t.Fatal(err)
	}
	n := openAlone(t, cfg)
	if got := sendRequest(t, n, http.MethodGet, ""); got != "200 v" {
		t.Error(got)
	}
	stopNode(t, n)

	if _, err := openTestDir(t, cfg.DataDir).reseed(cfg.ID, "cluster"); err != nil {
		t.Fatal(err)
	}
	check()
}

func TestNewVolumesMakeANewDataDirectory(t *testing.T) {
	dir := t.TempDir()
	check := litter(t, dir, filepath.Join(dir, raftName))
	openTestDir(t, dir)
	check()
}

func TestStoredIDHoldsUnlessOneIsSet(t *testing.T) {
	dir := t.TempDir()
	if id := StoredID(dir); id != "" {
		t.Errorf("a new directory has the id %q", id)
	}
	if _, err := openTestDir(t, dir).identify("former-host"); err != nil {
		t.Fatal(err)
	}
	for given, want := range map[string]string{"": "former-host", "n2": "n2"} {
		loaded, err := config.Load(config.Sources{Environ: []string{"SETT_ID=" + given}})
		if err != nil {
			t.Fatal(err)
		}
		if loaded.KeepID(StoredID(dir)); loaded.Config.ID != want {
			t.Errorf("with id %q the node is %q, want %q", given, loaded.Config.ID, want)
		}
	}
}

func TestInspectCallsNoHealthyDatabaseCorrupt(t *testing.T) {
	t.Parallel()
	cfg := aloneConfig(t)
	freeAddrs(&cfg)
	crashed := loseQuorum(t, cfg)
	for _, db := range []string{"raft/log", "raft/stable", "state/*/db"} {
		failOn(t, os.WriteFile(filepath.Join(onlyFile(t, cfg.DataDir, db), "._000000.vlog"), nil, 0o600))
		failOn(t, os.Remove(onlyFile(t, crashed, db+"/LOCK")))
	}
	for _, dir := range []string{cfg.DataDir, crashed} {
		var out strings.Builder
		if err := Inspect(&out, dir, Inspection{}); err != nil || strings.Contains(out.String(), "corrupt") {
			t.Errorf("%v\n%s", err, &out)
		}
	}
}
