package node

import (
	"bytes"
	"context"
	"encoding/base64"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/settkv/sett/config"
)

// keyFile writes a file with the keys that consist of the given bytes.
func keyFile(t *testing.T, keys ...byte) string {
	t.Helper()
	var b strings.Builder
	for _, k := range keys {
		b.WriteString(base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{k}, 32)) + "\n")
	}
	path := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(path, []byte(b.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// holding returns the files below dir that contain text.
func holding(t *testing.T, dir, text string) (found []string) {
	t.Helper()
	if err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		if bytes.Contains(b, []byte(text)) {
			found = append(found, strings.TrimPrefix(path, dir))
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return found
}

// writeMarkers runs a node that writes a small value and one that travels in chunks, takes a Raft snapshot, and goes on.
func writeMarkers(t *testing.T, cfg config.Config, marker string) {
	t.Helper()
	n := openAlone(t, cfg)
	for _, value := range []string{marker, strings.Repeat(marker, 4<<20/len(marker)), marker} {
		if got := sendRequest(t, n, http.MethodPut, value); !strings.HasPrefix(got, "20") {
			t.Fatal(got)
		}
		if _, err := n.Replica().Own().Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if err := n.Shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
}

func freeAddrs(cfg *config.Config) {
	cfg.HTTPAddr, cfg.RaftAddr, cfg.GossipAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.HTTPAdvertise, cfg.RaftAdvertise, cfg.GossipAdvertise = "127.0.0.1:0", "", ""
}

// TestEncryptionAtRest: no file of an encrypted node shows a byte of a client, the key can be changed in two steps, and a
// start with wrong keys says what to do and changes no data.
func TestEncryptionAtRest(t *testing.T) {
	t.Parallel()
	const marker = "the marker of a client"
	plain := aloneConfig(t)
	freeAddrs(&plain)
	writeMarkers(t, plain, marker)
	if found := holding(t, plain.DataDir, marker); len(found) < 2 { // the log and the data
		t.Fatalf("without encryption, only %q hold the marker", found)
	}

	cfg := plain
	cfg.DataDir, cfg.Badger.EncryptionKeyFile = t.TempDir(), keyFile(t, 1)
	writeMarkers(t, cfg, marker)
	if found := holding(t, cfg.DataDir, marker); len(found) > 0 {
		t.Errorf("%q show the marker", found)
	}

	for name, c := range map[string]struct {
		dir, keys, want string
	}{
		"wrong key":          {cfg.DataDir, keyFile(t, 2), "no key in badger.encryption_key_file opens the data"},
		"no key":             {cfg.DataDir, "", "is encrypted: set badger.encryption_key_file"},
		"key for plain data": {plain.DataDir, keyFile(t, 1), "is not encrypted, but badger.encryption_key_file is set"},
	} {
		wrong := cfg
		wrong.DataDir, wrong.Badger.EncryptionKeyFile = c.dir, c.keys
		if n, err := Open(t.Context(), wrong, Options{Logger: slog.New(slog.DiscardHandler)}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
			if err == nil {
				_ = n.Shutdown(context.Background())
			}
		}
		keys, err := config.ReadKeyFile(c.keys)
		if err != nil {
			t.Fatal(err)
		}
		if err := Inspect(&bytes.Buffer{}, c.dir, Inspection{EncryptionKeys: keys}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s, inspect: %v, want %q", name, err, c.want)
		}
		if lost := slices.Concat(holding(t, c.dir, "damage"), holding(t, c.dir, "corrupt")); len(lost) > 0 {
			t.Errorf("%s counts as corruption: %q", name, lost)
		}
	}

	// First the new key before the old one, then the new key alone.
	for _, keys := range [][]byte{{3, 1}, {3}} {
		cfg.Badger.EncryptionKeyFile = keyFile(t, keys...)
		n := openAlone(t, cfg)
		if got := sendRequest(t, n, http.MethodGet, ""); got != "200 "+marker {
			t.Errorf("keys %d: %.100s", keys, got)
		}
		if err := n.Shutdown(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	keys, err := config.ReadKeyFile(cfg.Badger.EncryptionKeyFile)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := Inspect(&out, cfg.DataDir, Inspection{Keys: true, Log: true, EncryptionKeys: keys}); err != nil || !strings.Contains(out.String(), marker) {
		t.Errorf("inspect: %v", err)
	}
	if _, _, err := LastEntry(cfg.DataDir, keys); err != nil {
		t.Error(err)
	}
}
