package schedule

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/archive"
	"github.com/settkv/sett/snapshot/target"
)

// node implements Store with one key. It is on duty for even numbers if number is 0, and for odd ones if it is 1.
type node struct{ number uint64 }

func (node) ClusterID() string                         { return "c1" }
func (node) Now() time.Time                            { return time.Now() }
func (n node) OnDuty(_ context.Context, b uint64) bool { return b%2 == n.number }
func (node) Backup(context.Context) (kv.Backup, error) { return &oneKey{}, nil }

func (node) Manifest(b kv.Backup) (manifest.Manifest, error) {
	return manifest.Manifest{Time: b.Header().CreatedAt}, nil
}

type oneKey struct{ read bool }

func (*oneKey) Header() kv.BackupHeader {
	return kv.BackupHeader{ClusterID: "c1", Node: "n1", Revision: 2, CreatedAt: time.Now()}
}
func (b *oneKey) Next() bool {
	first := !b.read
	b.read = true
	return first
}
func (*oneKey) Entry() *kv.BackupEntry {
	return &kv.BackupEntry{Item: kv.Item{Key: "k", Value: []byte("v"), CreateRevision: 2, ModRevision: 2, Version: 1}}
}
func (*oneKey) Err() error { return nil }
func (*oneKey) Close()     {}

// flaky is a target in memory. fault, if not nil, is called before each operation.
type flaky struct {
	mu    sync.Mutex
	files map[string][]byte
	fault func(ctx context.Context, op string) error
}

func (f *flaky) do(ctx context.Context, op string, fn func() error) error {
	if f.fault != nil {
		if err := f.fault(ctx, op); err != nil {
			return err
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return fn()
}

func (f *flaky) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	var b bytes.Buffer
	if err := write(&b); err != nil {
		return err
	}
	return f.do(ctx, "put", func() error { f.files[name] = b.Bytes(); return nil })
}

func (f *flaky) List(ctx context.Context, prefix string) (names []string, err error) {
	return names, f.do(ctx, "list", func() error {
		for name := range f.files {
			if rest, ok := strings.CutPrefix(name, prefix); ok {
				names = append(names, prefix+strings.SplitAfter(rest, "/")[0])
			}
		}
		slices.Sort(names)
		names = slices.Compact(names)
		return nil
	})
}

func (f *flaky) Open(ctx context.Context, name string) (r io.ReadCloser, err error) {
	return r, f.do(ctx, "open", func() error {
		content, ok := f.files[name]
		if r = io.NopCloser(bytes.NewReader(content)); !ok {
			return os.ErrNotExist
		}
		return nil
	})
}

func (f *flaky) Size(_ context.Context, name string) (int64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return int64(len(f.files[name])), nil
}

func (f *flaky) Delete(ctx context.Context, name string) error {
	return f.do(ctx, "delete", func() error { delete(f.files, name); return nil })
}

func (f *flaky) names(t *testing.T) []string {
	t.Helper()
	f.fault = nil
	names, err := f.List(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func config(t target.Target, log io.Writer) Config {
	return Config{
		Target: t, Store: node{}, History: follower{}, Keys: func() *backup.Secret { return nil },
		Logger: slog.New(slog.NewTextHandler(log, nil)), Interval: time.Hour, Keep: 3,
	}
}

// follower implements History for a node that never leads.
type follower struct{ History }

func (follower) Leads() (kv.Revision, bool) { return 2, false }

// Two nodes share a directory. Each interval gets one backup, old ones go, and other files stay.
func TestOneBackupEachInterval(t *testing.T) {
	dir := t.TempDir()
	others := []string{"notes.txt", "sett-c1-notes.backup", "sett-c2-20000101T000000Z.backup"}
	for _, name := range others {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	shared, err := target.Open(dir, os.Getenv)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		first, second := config(shared, &log), config(shared, io.Discard)
		second.Store = node{number: 1}
		a, b := Open(first), Open(second)
		defer a.Close()
		defer b.Close()
		<-time.After(30 * time.Minute)
		for hour := range 6 {
			synctest.Wait()
			names, err := archive.Series{Target: shared, Cluster: "c1"}.Fulls(t.Context())
			if err != nil || len(names) != min(hour+1, 3) {
				t.Errorf("in hour %d there are %v, %v", hour, names, err)
			}
			if newest := names[len(names)-1].Time; time.Since(newest) > time.Hour {
				t.Errorf("the newest backup is of %v, and it is %v", newest, time.Now())
			}
			<-time.After(time.Hour)
		}
		for _, s := range []*Schedule{a, b} {
			if age := time.Now().Unix() - s.LastVerified(); age > 7200 || s.Failures() != 0 {
				t.Errorf("verified %d seconds ago, %d failures", age, s.Failures())
			}
		}
	})
	for _, name := range others {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			t.Errorf("another program's file is gone: %v", err)
		}
	}
}

// A failure of the target is logged once with its reason, and a later attempt succeeds.
func TestFaults(t *testing.T) {
	hang := func(ctx context.Context) error {
		<-ctx.Done()
		return context.Cause(ctx)
	}
	reject := func(context.Context) error { return errors.New("rejected") }
	for _, op := range []string{"list", "put", "open"} {
		for want, fault := range map[string]func(context.Context) error{"rejected": reject, "made no progress": hang} {
			t.Run(op+" "+want, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var log bytes.Buffer
					failed := false
					f := &flaky{files: map[string][]byte{}}
					f.fault = func(ctx context.Context, now string) error {
						if failed || now != op {
							return nil
						}
						failed = true
						return fault(ctx)
					}
					cfg := config(f, &log)
					cfg.Store = always{}
					s := Open(cfg)
					<-time.After(30 * time.Minute)
					synctest.Wait()
					s.Close()
					if n := strings.Count(log.String(), "level=ERROR"); n != 1 || !strings.Contains(log.String(), want) || s.Failures() != 1 {
						t.Errorf("%d failures; log:\n%s", s.Failures(), &log)
					}
					if names := f.names(t); len(names) != 1 || s.LastVerified() == 0 {
						t.Errorf("backups after the fault: %q, verified at %d", names, s.LastVerified())
					}
				})
			})
		}
	}
}

// always is on duty.
type always struct{ node }

func (always) OnDuty(context.Context, uint64) bool { return true }

// A corrupt backup is replaced, and no older one is deleted before that.
func TestCorruptBackupIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		f := &flaky{files: map[string][]byte{"sett-c1-19990101T000000Z.backup": nil}}
		deleted := []string{}
		corrupt := false
		f.fault = func(_ context.Context, op string) error {
			f.mu.Lock()
			defer f.mu.Unlock()
			if op == "open" && !corrupt {
				corrupt = true
				for name, b := range f.files {
					if len(b) > 0 {
						b[len(b)/2] ^= 1
						deleted = append(deleted, name)
					}
				}
			}
			if op == "delete" && len(f.files) != 2 {
				t.Errorf("a file was deleted with %d files there", len(f.files))
			}
			return nil
		}
		cfg := config(f, &log)
		cfg.Store, cfg.Keep = always{}, 1
		s := Open(cfg)
		<-time.After(30 * time.Minute)
		synctest.Wait()
		s.Close()
		names := f.names(t)
		if len(names) != 1 || len(deleted) != 1 || names[0] == deleted[0] || s.Failures() != 1 || !strings.Contains(log.String(), "corrupt") {
			t.Errorf("left %q, corrupt %q, %d failures; log:\n%s", names, deleted, s.Failures(), &log)
		}
	})
}

// During an upgrade, an older version can be on duty after a newer one has made the backup.
func TestBackupOfANewerVersionStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		name := archive.File{Cluster: "c1", Time: time.Now()}.Name()
		f := &flaky{files: map[string][]byte{name: []byte("SETTBACK\x02\x00\x00\x00\x00\x00\x00\x00")}}
		cfg := config(f, &log)
		cfg.Store = always{}
		s := Open(cfg)
		<-time.After(10 * time.Minute)
		synctest.Wait()
		s.Close()
		if names := f.names(t); !slices.Equal(names, []string{name}) || s.Failures() == 0 || !strings.Contains(log.String(), "use a newer one") {
			t.Errorf("backups %q, %d failures; log:\n%s", names, s.Failures(), &log)
		}
	})
}

func TestExpired(t *testing.T) {
	now := time.Date(2026, 12, 23, 0, 0, 0, 0, time.UTC)
	var others []archive.File // of today and the last ten days
	for day := 10; day >= 0; day-- {
		others = append(others, archive.File{Time: now.AddDate(0, 0, -day)})
	}
	for _, tt := range []struct{ keep, days, want int }{{1, 0, 10}, {3, 0, 8}, {11, 0, 0}, {50, 0, 0}, {1, 4, 6}, {8, 4, 3}, {1, 30, 0}} {
		got := expired(others, now, Config{Keep: tt.keep, KeepFor: time.Duration(tt.days) * 24 * time.Hour})
		if got != tt.want {
			t.Errorf("keep %d and %d days: %d are deleted, want %d", tt.keep, tt.days, got, tt.want)
		}
	}
}
