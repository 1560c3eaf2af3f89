package node

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/raftstore"
	"github.com/settkv/sett/test/long"
)

// upgradeAndCompare upgrades a directory of testdata, starts its node, and compares all keys with the old version's export.
func upgradeAndCompare(t *testing.T, cfg config.Config) kv.ClusterSettings {
	t.Helper()
	_, err := Upgrade(t.Context(), cfg, UpgradeOptions{Options: formatOptions})
	failOn(t, err)
	if f := (&dataDir{root: cfg.DataDir}); f.has(upgradeName) || !errors.Is(checkFormat(f.path(formerName)), errFormat1) {
		t.Error("the upgrade has left its work directory, or has not kept the old data")
	}
	n := openAlone(t, cfg)
	defer func() { failOn(t, n.Shutdown(context.Background())) }()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.HTTPAddr()+"/v1/kv?timeout=60s", nil)
	failOn(t, err)
	req.Header.Set("Accept", "application/x-ndjson")
	resp, err := http.DefaultClient.Do(req)
	failOn(t, err)
	defer resp.Body.Close()
	export, err := os.Open(filepath.Join(cfg.DataDir, "export.ndjson"))
	failOn(t, err)
	defer export.Close()
	if got, want := exportedKeys(t, resp.Body), exportedKeys(t, export); len(want) == 0 || !maps.Equal(got, want) {
		t.Errorf("the node has %d keys that differ from the %d of the old version", len(got), len(want))
	}
	settings := n.FSM().Info().Settings
	settings.MaxRevisionKeys, settings.UndoWindowBytes = 0, 0 // format 1 lacks them, so the leader chooses them at some moment
	return settings
}

// exportedKeys returns the keys of an export with all their attributes, as text.
func exportedKeys(t *testing.T, r io.Reader) map[string]bool {
	t.Helper()
	keys := map[string]bool{}
	for d := json.NewDecoder(r); d.More(); {
		var line map[string]json.RawMessage
		failOn(t, d.Decode(&line))
		if line["mod_revision"] != nil {
			keys[fmt.Sprintf("%s", line)] = true
		}
	}
	return keys
}

func TestUpgradeKeepsKeysAndSettings(t *testing.T) {
	t.Parallel()
	want := kv.ClusterSettings{HistoryRetention: 7 * time.Hour, HistoryRetentionBytes: 900_000_000, MaxKeyBytes: 3000, MaxValueBytes: 5_000_000, MaxRequestBytes: 20_000_000}
	if got := upgradeAndCompare(t, format1Config(t, format1WithLog)); got != want {
		t.Errorf("the settings in the log became %+v, want %+v", got, want)
	}

	cfg := format1Config(t, format1WithSnapshot)
	cfg.ClusterName, cfg.Badger.EncryptionKeyFile = "shop", filepath.Join(t.TempDir(), "key")
	failOn(t, os.WriteFile(cfg.Badger.EncryptionKeyFile, []byte(strings.Repeat("k", 32)), 0o600))
	want.MaxValueBytes = 4_000_000 // the log has this change, and then a retry of the one in the snapshot
	if got := upgradeAndCompare(t, cfg); got != want {
		t.Errorf("the settings in the snapshot and the log became %+v, want %+v", got, want)
	}
	if err := Inspect(io.Discard, cfg.DataDir, Inspection{}); err == nil || !strings.Contains(err.Error(), "encrypted") {
		t.Errorf("the new data can be read without its key: %v", err)
	}
	before := dirContent(t, cfg.DataDir)
	if res, err := Upgrade(t.Context(), cfg, UpgradeOptions{Options: formatOptions}); err != nil || res.Converted || !maps.Equal(before, dirContent(t, cfg.DataDir)) {
		t.Errorf("a second upgrade must change nothing: %+v, %v", res, err)
	}
}

// After each step, either the old data is whole in the directory, or no version can start. The next upgrade completes the work.
func TestUpgradeAfterCrash(t *testing.T) {
	long.Test(t)
	t.Parallel()
	built := format1Config(t, format1WithLog)
	old := dirContent(t, built.DataDir)
	f := &dataDir{root: built.DataDir}
	_, err := f.convert(t.Context(), built, UpgradeOptions{Options: formatOptions})
	failOn(t, err)
	steps := f.switchSteps()
	for i, step := range append([]func() error{func() error { return nil }}, steps...) {
		failOn(t, step())
		switch content := dirContent(t, f.root); {
		case i == len(steps):
		case f.has(identityName):
			for path, was := range old {
				if is, ok := content[path]; !ok || is != was {
					t.Errorf("after %d steps the old version can start, but %s has changed", i, path)
				}
			}
		default:
			rejectedByAll(t, built, "interrupted upgrade: run sett node upgrade")
		}
		cfg := built
		cfg.DataDir = t.TempDir()
		failOn(t, os.CopyFS(cfg.DataDir, os.DirFS(f.root)))
		if i == 0 { // a crash during the conversion leaves anything there
			failOn(t, os.RemoveAll(filepath.Join(cfg.DataDir, upgradeName, stateName)))
		}
		t.Run(fmt.Sprint(i, " steps"), func(t *testing.T) {
			t.Parallel()
			upgradeAndCompare(t, cfg)
		})
	}
}

// appendFormat1 appends an entry with one command to the log of a directory of format 1.
func appendFormat1(t *testing.T, dir string, command []byte) {
	t.Helper()
	logs, err := raftstore.Open(raftstore.Config{Dir: filepath.Join(dir, raftName), MinFreeBytes: 1, OnFatal: func(error) {}})
	failOn(t, err)
	_, last := logs.Bounds()
	data := append(binary.AppendUvarint([]byte{1, 1, 0, 1}, uint64(len(command))), command...)
	failOn(t, errors.Join(logs.Logs().StoreLog(&raft.Log{Index: last + 1, Term: 100, Data: data}), logs.Close()))
}

// unappliedPut is a transaction of format 1 that puts the value v under the key k.
const unappliedPut = "\x01\x00\x01\x01\x00\x01k\x01v\x00\x00\x00\x00"

func TestUpgradeRejectsUnsafeData(t *testing.T) {
	t.Parallel()
	write := func(name, content string) func(*testing.T, string) {
		return func(t *testing.T, dir string) {
			path := filepath.Join(dir, name)
			failOn(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)))
		}
	}
	flip := func(pattern, text string) func(*testing.T, string) {
		return func(t *testing.T, dir string) {
			tables, err := filepath.Glob(filepath.Join(dir, pattern))
			failOn(t, err)
			for _, path := range tables {
				rewrite(t, path, func(b []byte) []byte { return bytes.ReplaceAll(b, []byte(text), bytes.ToUpper([]byte(text))) })
			}
		}
	}
	for _, c := range []struct {
		name, message string
		spoil         func(t *testing.T, dir string)
	}{
		{"crashed", "did not stop cleanly", write(runningName, "{}")},
		{"marked as corrupt", "a hole in the log", write("DAMAGED", "a hole in the log\n")},
		{"earlier old data", "is not empty", write(formerName+"/"+identityName, "{}")},
		{"corrupt content type", "the block at offset", flip("state/*/db/*.sst", "application/json")},
		{"corrupt middle of a table", "the block at offset", func(t *testing.T, dir string) {
			rewrite(t, onlyFile(t, dir, "state/*/db/*.sst"), func(b []byte) []byte { b[len(b)/2] ^= 1; return b })
		}},
		{"corrupt log", "the block at offset", flip("raft/log/*.sst", "cluster_name")},
		{"unapplied put", "--discard-unapplied", func(t *testing.T, dir string) { appendFormat1(t, dir, []byte(unappliedPut)) }},
		{"in use", "is in use", func(t *testing.T, dir string) {
			f, err := lockExisting(dir)
			failOn(t, err)
			t.Cleanup(func() { f.close() })
		}},
		{"link", "is a link", func(t *testing.T, dir string) {
			failOn(t, errors.Join(os.Rename(filepath.Join(dir, stateName), filepath.Join(dir, "other")), os.Symlink("other", filepath.Join(dir, stateName))))
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg := format1Config(t, format1WithLog)
			c.spoil(t, cfg.DataDir)
			_, err := Upgrade(t.Context(), cfg, UpgradeOptions{Options: formatOptions})
			if err == nil || !strings.Contains(err.Error(), c.message) {
				t.Errorf("got %v, want %q", err, c.message)
			}
			if err := checkFormat(cfg.DataDir); !errors.Is(err, errFormat1) || (&dataDir{root: cfg.DataDir}).has(upgradeName) {
				t.Errorf("the directory has changed: %v", err)
			}
		})
	}
}

func TestUpgradeNotesWhatItGivesUp(t *testing.T) {
	t.Parallel()
	cfg := format1Config(t, format1WithLog)
	failOn(t, os.Remove(filepath.Join(cfg.DataDir, lockName)))
	appendFormat1(t, cfg.DataDir, []byte(unappliedPut))
	appendFormat1(t, cfg.DataDir, []byte("\x04"+`{"MaxKeyBytes":32768}`))
	res, err := Upgrade(t.Context(), cfg, UpgradeOptions{Options: formatOptions, DiscardUnapplied: true})
	failOn(t, err)
	if len(res.Notes) != 2 || !strings.Contains(res.Notes[0], "discarded (at least 1)") || !strings.Contains(res.Notes[1], "from 32768 to 28672") {
		t.Errorf("%q", res.Notes)
	}
	if got := upgradeAndCompare(t, cfg).MaxKeyBytes; got != kv.MaxKeyBytesBound {
		t.Errorf("max_key_bytes is %d", got)
	}
}
