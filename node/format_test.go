package node

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/config"
)

// The data folders in testdata that the binary of commit 7fe84ff wrote. Each also holds the output of sett export. The tests
// of internal/compat write them with -update.
const (
	format1WithSnapshot = "format1-snapshot" // one of three nodes
	format1WithLog      = "format1-log"      // a single node without a snapshot
)

var formatOptions = Options{Logger: slog.New(slog.DiscardHandler), HeartbeatTimeout: 100 * time.Millisecond}

func failOn(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// format1Config unpacks a data folder of testdata, and returns the configuration of its node.
func format1Config(t *testing.T, name string) config.Config {
	t.Helper()
	cfg := aloneConfig(t)
	cfg.HTTPAddr, cfg.RaftAddr, cfg.GossipAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.HTTPAdvertise, cfg.RaftAdvertise, cfg.GossipAdvertise = "127.0.0.1:0", "", ""
	archive, err := zip.OpenReader(filepath.Join("testdata", name+".zip"))
	failOn(t, err)
	defer archive.Close()
	failOn(t, os.CopyFS(cfg.DataDir, archive))
	id, err := (&folder{dir: cfg.DataDir}).readIdentity()
	failOn(t, err)
	cfg.ID = id.ID
	return cfg
}

// folderContent returns the modification time and the hash of each file below dir.
func folderContent(t *testing.T, dir string) map[string]string {
	t.Helper()
	content := map[string]string{}
	failOn(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, e fs.DirEntry, err error) error {
		if content[path] = ""; err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		failOn(t, err)
		b, err := os.ReadFile(filepath.Join(dir, path))
		content[path] = fmt.Sprint(info.ModTime(), sha256.Sum256(b))
		return err
	}))
	return content
}

// onlyFile returns the path of the one file in dir that matches pattern.
func onlyFile(t *testing.T, dir, pattern string) string {
	t.Helper()
	paths, err := fs.Glob(os.DirFS(dir), pattern)
	if err != nil || len(paths) != 1 {
		t.Fatalf("%s matches %v: %v", pattern, paths, err)
	}
	return filepath.Join(dir, paths[0])
}

func rewrite(t *testing.T, path string, change func([]byte) []byte) {
	t.Helper()
	b, err := os.ReadFile(path)
	failOn(t, err)
	failOn(t, os.WriteFile(path, change(b), 0o600))
}

// refusedByAll checks that a node and every offline command but the upgrade fail with a message, and change nothing.
func refusedByAll(t *testing.T, cfg config.Config, message string) {
	t.Helper()
	before := folderContent(t, cfg.DataDir)
	for name, run := range map[string]func() error{
		"serve": func() error {
			n, err := Open(t.Context(), cfg, formatOptions)
			if err == nil {
				n.Shutdown(t.Context())
			}
			return err
		},
		"inspect":           func() error { return Inspect(new(bytes.Buffer), cfg.DataDir, Inspection{}) },
		"inspect --recover": func() error { return Inspect(new(bytes.Buffer), cfg.DataDir, Inspection{Recover: true}) },
		"recover":           func() error { _, _, err := LastEntry(cfg.DataDir, nil); return err },
		"recover --yes":     func() error { return Recover(t.Context(), cfg.DataDir, nil) },
		"restore":           func() error { _, err := Seed(t.Context(), cfg, formatOptions, &oneKey{}); return err },
	} {
		if err := run(); err == nil || !strings.Contains(err.Error(), message) {
			t.Errorf("%s: %v, want %q", name, err, message)
		}
		if !maps.Equal(before, folderContent(t, cfg.DataDir)) {
			t.Fatalf("%s has changed the folder", name)
		}
	}
}

func TestFormat1IsRefusedUnchanged(t *testing.T) {
	for _, name := range []string{format1WithSnapshot, format1WithLog} {
		t.Run(name, func(t *testing.T) {
			cfg := format1Config(t, name)
			cfg.AuditLog = filepath.Join(cfg.DataDir, "audit")
			failOn(t, os.WriteFile(filepath.Join(cfg.DataDir, raftName, "votes.tmp"), nil, 0o600)) // a start would remove it
			refusedByAll(t, cfg, "run sett node upgrade --data-dir "+cfg.DataDir)
		})
	}
}
