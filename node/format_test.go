package node

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// The data directories in testdata that the binary of commit 7fe84ff wrote.
// Each also holds the output of sett export. They are never written again.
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

// format1Config unpacks a data directory of testdata, and returns the configuration of its node.
func format1Config(t *testing.T, name string) config.Config {
	t.Helper()
	cfg := aloneConfig(t)
	cfg.HTTPAddr, cfg.RaftAddr, cfg.GossipAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.HTTPAdvertise, cfg.RaftAdvertise, cfg.GossipAdvertise = "127.0.0.1:0", "", ""
	archive, err := zip.OpenReader(filepath.Join("testdata", name+".zip"))
	failOn(t, err)
	defer archive.Close()
	failOn(t, os.CopyFS(cfg.DataDir, archive))
	id, err := (&dataDir{root: cfg.DataDir}).readIdentity()
	failOn(t, err)
	cfg.ID = id.ID
	return cfg
}

// dirContent returns the modification time and the hash of each file below dir.
func dirContent(t *testing.T, dir string) map[string]string {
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

// rejectedByAll checks that a node and every offline command but the upgrade fail with a message, and change nothing.
func rejectedByAll(t *testing.T, cfg config.Config, message string) {
	t.Helper()
	before := dirContent(t, cfg.DataDir)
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
		"recover --yes":     func() error { return (Recovery{Dir: cfg.DataDir}).Run(t.Context()) },

		"restore": func() error {
			_, err := restoreOffline(t.Context(), cfg, formatOptions, &oneKey{})
			return err
		},
	} {
		if err := run(); err == nil || !strings.Contains(err.Error(), message) {
			t.Errorf("%s: %v, want %q", name, err, message)
		}
		if !maps.Equal(before, dirContent(t, cfg.DataDir)) {
			t.Fatalf("%s has changed the directory", name)
		}
	}
}

func TestFormat1IsRejectedUnchanged(t *testing.T) {
	t.Parallel()
	for _, name := range []string{format1WithSnapshot, format1WithLog} {
		t.Run(name, func(t *testing.T) {
			cfg := format1Config(t, name)
			cfg.AuditLog = filepath.Join(cfg.DataDir, "audit")
			failOn(t, os.WriteFile(filepath.Join(cfg.DataDir, raftName, "votes.tmp"), nil, 0o600)) // a start would remove it
			rejectedByAll(t, cfg, "run sett node upgrade --data-dir "+cfg.DataDir)
		})
	}
}

func TestLaterFormatIsRejectedUnchanged(t *testing.T) {
	t.Parallel()
	castagnoli := crc32.MakeTable(crc32.Castagnoli)
	version2 := func(b []byte) []byte { // of a file with 8 bytes of magic, the version, and a checksum at its end
		b[8] = 2
		return binary.LittleEndian.AppendUint32(b[:len(b)-4], crc32.Checksum(b[:len(b)-4], castagnoli))
	}
	upgraded := format1Config(t, format1WithLog)
	_, err := Upgrade(t.Context(), upgraded, UpgradeOptions{Options: formatOptions})
	failOn(t, err)
	for name, change := range map[string]func(t *testing.T, dir string){
		"identity": func(t *testing.T, dir string) {
			id := newIdentity(upgraded.ID, "")
			id.Version++
			_, err := (&dataDir{root: dir}).writeIdentity(id)
			failOn(t, err)
		},
		"feature level": func(t *testing.T, dir string) {
			state, err := cluster.OpenState(dir)
			failOn(t, err)
			failOn(t, state.RaiseFeatureLevel(fsm.Level+1))
		},
		"votes": func(t *testing.T, dir string) { rewrite(t, onlyFile(t, dir, "raft/votes"), version2) },
		"label": func(t *testing.T, dir string) { rewrite(t, onlyFile(t, dir, "state/*/label"), version2) },
		"pointer": func(t *testing.T, dir string) {
			const line = "SETTCURRENT 2 other"
			rewrite(t, onlyFile(t, dir, "state/CURRENT"), func([]byte) []byte {
				return fmt.Appendf(nil, "%s %08x\n", line, crc32.Checksum([]byte(line), castagnoli))
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := upgraded
			cfg.DataDir = t.TempDir()
			failOn(t, os.CopyFS(cfg.DataDir, os.DirFS(upgraded.DataDir)))
			change(t, cfg.DataDir)
			rejectedByAll(t, cfg, "written by a newer version")
			if _, err := Upgrade(t.Context(), cfg, UpgradeOptions{Options: formatOptions}); !errors.Is(err, kv.ErrUnknownVersion) {
				t.Errorf("upgrade: %v", err)
			}
		})
	}
}

// A flipped bit in a small file must neither look like another format, nor hide format 1 in a directory with a snapshot.
func TestFlippedBitKeepsTheFormat(t *testing.T) {
	t.Parallel()
	old, current := format1Config(t, format1WithSnapshot), format1Config(t, format1WithSnapshot)
	_, err := Upgrade(t.Context(), current, UpgradeOptions{Options: formatOptions})
	failOn(t, err)
	for dir, want := range map[string]error{old.DataDir: errFormat1, current.DataDir: nil} {
		for _, pattern := range []string{identityName, clusterName, "raft/votes", "state/CURRENT", "state/*/label"} {
			path := onlyFile(t, dir, pattern)
			intact, err := os.ReadFile(path)
			failOn(t, err)
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			failOn(t, err)
			defer f.Close()
			for i, b := range intact[:min(len(intact), long.Size(16, 64))] { // the versions are at the beginning
				for _, flipped := range []byte{1, 2, 4, 8, 16, 32, 64, 128, 0} {
					_, err := f.WriteAt([]byte{b ^ flipped}, int64(i))
					failOn(t, err)
					if err := checkFormat(dir); !errors.Is(err, want) {
						t.Errorf("byte %d of %s ^ %#x: %v, want %v", i, pattern, flipped, err, want)
					}
				}
			}
		}
	}
}

// Without a snapshot and without votes, only the data store shows format 1.
func TestFormat1IsRecognisedByItsData(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(t *testing.T, dir string){
		"missing votes": func(t *testing.T, dir string) { failOn(t, os.Remove(onlyFile(t, dir, "raft/votes"))) },
		"corrupt votes": func(t *testing.T, dir string) {
			rewrite(t, onlyFile(t, dir, "raft/votes"), func(b []byte) []byte { b[len(b)/2] ^= 1; return b })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := format1Config(t, format1WithLog)
			change(t, cfg.DataDir)
			if err := checkFormat(cfg.DataDir); !errors.Is(err, errFormat1) {
				t.Fatalf("the check of the format: %v", err)
			}
			rejectedByAll(t, cfg, "run sett node upgrade")
			upgradeAndCompare(t, cfg)
		})
	}
}

func TestCurrentFormatWithoutVotesIsNotFormat1(t *testing.T) {
	t.Parallel()
	cfg := aloneConfig(t)
	freeAddrs(&cfg)
	writeMarkers(t, cfg, "kept")
	failOn(t, os.Remove(onlyFile(t, cfg.DataDir, "raft/votes")))
	failOn(t, checkFormat(cfg.DataDir))
}
