package node

import (
	"context"
	"crypto/sha256"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
)

// oneKey is a backup of the key k. It ends with err.
type oneKey struct {
	read bool
	err  error
}

func (*oneKey) Header() kv.BackupHeader   { return kv.BackupHeader{ClusterID: "c", Revision: 40} }
func (b *oneKey) Next() bool              { first := !b.read; b.read = true; return first }
func (b *oneKey) Err() error              { return b.err }
func (*oneKey) Close()                    {}
func (*oneKey) SHA256() [sha256.Size]byte { return [sha256.Size]byte{1} }
func (*oneKey) Entry() *kv.BackupEntry {
	return &kv.BackupEntry{Item: kv.Item{Key: "k", Value: []byte("v"), CreateRevision: 2, ModRevision: 3, Version: 2}}
}

// A node that starts with a restored directory is a cluster of one. A restore that fails, or finds other files, changes nothing.
func restoreOffline(ctx context.Context, cfg config.Config, opts Options, b kv.BackupFiles) (kv.Restored, error) {
	about := func() restore.Description {
		return restore.Description{Format: format.Sett, Header: b.Header(), Unread: true}
	}
	source := restore.Stream{Entries: b, Description: about}
	job := restore.Job{Source: source, Options: restore.NodeRestore(), Report: new(restore.Warnings)}
	return RestoreJob(ctx, cfg, opts, job)
}

func TestRestoreOffline(t *testing.T) {
	t.Parallel()
	cfg := aloneConfig(t)
	opts := Options{Logger: slog.New(slog.DiscardHandler), HeartbeatTimeout: 100 * time.Millisecond}
	broken := errors.New("broken file")
	if _, err := restoreOffline(t.Context(), cfg, opts, &oneKey{err: broken}); !errors.Is(err, broken) {
		t.Errorf("a corrupt backup: %v", err)
	}
	if entries, err := os.ReadDir(cfg.DataDir); err != nil || len(entries) > 0 {
		t.Errorf("left after a corrupt backup: %v, %v", entries, err)
	}
	res, err := restoreOffline(t.Context(), cfg, opts, &oneKey{})
	if err != nil || res.Keys != 1 || res.Revision <= 40 {
		t.Fatalf("%+v, %v", res, err)
	}
	if _, err := restoreOffline(t.Context(), cfg, opts, &oneKey{}); err == nil ||
		!strings.Contains(err.Error(), "empty directory") {
		t.Errorf("a directory with data: %v", err)
	}
	if _, _, err := LastEntry(cfg.DataDir, nil); err != nil {
		t.Errorf("the restored directory cannot be read before the first start: %v", err)
	}
	n := openAlone(t, cfg)
	if got := sendRequest(t, n, http.MethodGet, ""); got != "200 v" {
		t.Error(got)
	}
	if err := n.Shutdown(context.Background()); err != nil {
		t.Error(err)
	}

	cfg = aloneConfig(t)
	if err := os.MkdirAll(filepath.Join(cfg.DataDir, restoreName), 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(t.Context(), cfg, opts); err == nil || !strings.Contains(err.Error(), "interrupted") {
		t.Errorf("a directory whose restore was interrupted: %v", err)
	}
}

// A badger.path within the data directory may be the directory state itself. A copy of the restored directory has its own data.
func TestRestoreOfflineWithBadgerPathInside(t *testing.T) {
	t.Parallel()
	for _, name := range []string{stateName, "stores/badger"} {
		cfg := aloneConfig(t)
		freeAddrs(&cfg)
		cfg.Badger.Path = filepath.Join(cfg.DataDir, name)
		_, err := restoreOffline(t.Context(), cfg, formatOptions, &oneKey{})
		failOn(t, err)
		if target, _ := os.Readlink(filepath.Join(cfg.DataDir, stateName)); filepath.IsAbs(target) {
			t.Errorf("a copy of the data directory would use %s", target)
		}
		n := openAlone(t, cfg)
		if got := sendRequest(t, n, http.MethodGet, ""); got != "200 v" {
			t.Errorf("in %s: %s", name, got)
		}
		stopNode(t, n)
	}
}
