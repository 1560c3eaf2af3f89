//go:build linux

package takeover

import (
	"encoding/json"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/cmd/sett/standin/datadir"
	"github.com/settkv/sett/snapshot/etcdfile"
	"github.com/settkv/sett/snapshot/restore/etcd"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

// fenceOf returns the names of the fence's files in dir.
func fenceOf(dir string) string {
	var names []string
	for _, name := range []string{"proxy", "member/snap"} {
		if info, err := os.Stat(filepath.Join(dir, name)); err == nil && !info.IsDir() {
			names = append(names, name)
		}
	}
	return strings.Join(names, " ")
}

const wholeFence = "proxy member/snap"

func expectFence(t *testing.T, dir, want string) {
	t.Helper()
	if got := fenceOf(dir); got != want {
		t.Fatalf("the fence has the files %q, want %q", got, want)
	}
}

// handBack hands member i back, and checks that the result or the error has a text. Only an encrypted
// member has an environment.
func (s *standIns) handBack(i int, want string) {
	s.t.Helper()
	res, err := HandBack(s.context(), Handback{Dir: s.dirs[i], Force: s.environ != nil})
	if err != nil {
		res.Summary = "error: " + err.Error()
	}
	if !strings.Contains(res.Summary, want) {
		s.t.Fatalf("the way back says %q, want %q", res.Summary, want)
	}
}

func TestOpenFindsTheOwner(t *testing.T) {
	files := member{id: 1, applied: 5, restored: true, members: []etcd.Member{{ID: 1}}}
	remove := func(name string) func(*testing.T, string) {
		return func(t *testing.T, dir string) { check.Must(t, os.RemoveAll(filepath.Join(dir, name))) }
	}
	// touch gives all files that match the patterns a time, which counts from the takeover by version 0.1.0.
	touch := func(after time.Duration, patterns ...string) func(*testing.T, string) {
		return func(t *testing.T, dir string) {
			for _, pattern := range patterns {
				paths, err := filepath.Glob(filepath.Join(dir, pattern))
				check.Must(t, err)
				for _, path := range paths {
					check.Must(t, os.Chtimes(path, time.Time{}, time.Unix(1790000000, 0).Add(after)))
				}
			}
		}
	}
	nothing := func(*testing.T, string) {}
	etcdRuns := member{id: 1, applied: 7, members: files.members}.write
	nested := func(t *testing.T, dir string) { files.write(t, filepath.Join(dir, "member")) }
	// handedBack leaves the directory of a member that has a last term and a vote after the way back.
	handedBack := func(term, vote uint64) func(*testing.T, string) {
		return func(t *testing.T, dir string) {
			d, err := datadir.Open(dir)
			check.Must(t, err)
			check.Must(t, d.HandBack(&etcdfile.Member{Cluster: clusterID}, func(io.Writer) error { return nil }), d.Unblock())
			etcdRuns(t, dir)
			log := newLog(1).put(2, 7).put(term, 8).record(recordState, message(nil, datadir.FirstTerm+1, vote, 7))
			log.write(t, d.LogDir())
		}
	}
	const (
		pending = iota
		byOldVersion
		fenced
	)
	for _, c := range []struct {
		name        string
		state       int
		change      func(*testing.T, string)
		want, fence string
	}{
		{"pending", pending, nothing, "takes over", ""},
		{"pending, etcd has run", pending, etcdRuns, "takes over", ""},
		{"pending without a log", pending, remove("member/wal"), "has no log", ""},
		{"pending without a database", pending, remove("member/snap"), "can't be used", ""},
		{"pending without member", pending, remove("member"), "have left", ""},
		{"0.1.0", byOldVersion, nothing, "serves", wholeFence},
		{"0.1.0, defragmented", byOldVersion, touch(time.Hour, "member/snap/db"), "serves", wholeFence},
		{"0.1.0, copied", byOldVersion, touch(time.Hour, "*", "member/*/*"), "serves", wholeFence},
		{"0.1.0, restored again", byOldVersion, touch(time.Hour, "member/*/*"), "restored again", "proxy"},
		{"0.1.0, the restore is confirmed", byOldVersion, remove(datadir.RecordName), "takes over", ""},
		{"0.1.0 without a log", byOldVersion, remove("member/wal"), "serves", wholeFence},
		{"0.1.0 without a database", byOldVersion, remove("member/snap"), "serves", wholeFence},
		{"0.1.0, etcd has run", byOldVersion, etcdRuns, "etcd has run in", "proxy"},
		{"without member", fenced, remove("member"), "serves", wholeFence},
		{"without proxy", fenced, remove("proxy"), "serves", wholeFence},
		{"emptied", fenced, remove("."), "serves", wholeFence},
		{"the same snapshot again", fenced, files.write, "takes over", "proxy"},
		{"a snapshot within member", fenced, nested, "has new files of etcd", wholeFence},
		{"handed back, no leader", fenced, handedBack(2, 1), "serves", wholeFence},
		{"handed back, a vote", fenced, handedBack(2, 2), "takes over", ""},
		{"handed back, a write", fenced, handedBack(datadir.FirstTerm+1, 0), "takes over", ""},
		{"old files are back", fenced, etcdRuns, "etcd has run in", "proxy"},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg := Config{Name: "m1", Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)}
			files.write(t, cfg.Dir)
			first, err := Open(t.Context(), cfg)
			check.Must(t, err)
			state, err := cluster.OpenState(datadir.Data(cfg.Dir))
			check.Must(t, err)
			check.Must(t, state.SetClusterID("formed"))
			if c.state != pending {
				fingerprint, err := json.Marshal(first.files)
				record := `{"files":` + string(fingerprint) + `,"modified":1790000000,"done":true}`
				check.Must(t, err, os.WriteFile(filepath.Join(cfg.Dir, datadir.RecordName), []byte(record), 0o600))
				touch(0, "*", "member/*/*")(t, cfg.Dir)
			}
			if c.state == fenced {
				_, err := Open(t.Context(), cfg)
				check.Must(t, err)
			}
			c.change(t, cfg.Dir)
			foreseen := checkOwner(cfg)
			var log strings.Builder
			cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
			got := "serves"
			if again, err := Open(t.Context(), cfg); err != nil {
				got = err.Error()
			} else if again != nil {
				got = "takes over"
			}
			if !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
			expectFence(t, cfg.Dir, c.fence)
			switch {
			case c.want == "etcd has run in":
				expectError(t, foreseen, c.want)
				_, err := HandBack(t.Context(), Handback{Dir: cfg.Dir})
				expectError(t, err, datadir.ChooseData)
			case c.want == "takes over":
				check.Must(t, foreseen)
			case c.name == "0.1.0" && !strings.Contains(log.String(), "restore it once more"):
				t.Errorf("no warning about the ignored snapshot: %q", log.String())
			case c.name == "0.1.0", c.name == "without proxy":
				expectError(t, foreseen, "Sett owns")
			}
		})
	}
}

// Three of five members move, and one of them can't write its fence. With the two that stay, it is a quorum of etcd.
func TestNobodyServesUntilAQuorumOfEtcdIsFenced(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const waits = "a majority of etcd's voters has closed"
	s := newStandIns(t, 5)
	for i := range 4 {
		s.write(i, member{applied: 10})
	}
	check.Must(t, os.MkdirAll(filepath.Join(s.dirs[2], "proxy.tmp", "obstacle"), 0o700))
	s.start(0, 1, 2)
	s.expectRefusal(2, "proxy.tmp")
	s.expectRefusal(1, waits)
	s.expectRefusal(0, waits)
	check.Must(t, s.running[0].Stop())
	s.handBack(0, "error: the move to Sett is incomplete")
	s.start(0)
	s.expectRefusal(0, waits)
	check.Must(t, s.running[2].Stop())
	s.handBack(2, "unchanged")
	expectFence(t, s.dirs[2], "")
	s.start(3)
	for _, i := range []int{0, 1, 3} {
		s.expect(i, 10)
		expectFence(t, s.dirs[i], wholeFence)
	}
	s.write(4, member{applied: 11})
	s.start(4)
	s.expectRefusal(4, "may lack writes")
	expectFence(t, s.dirs[4], "")
}

// The store is encrypted, and lacks the end of the log, as after a power cut. A takeover reads the result.
func TestHandBackHasTheWholeLog(t *testing.T) {
	long.Test(t)
	s := newStandIns(t, 1)
	dir, keyFile := s.dirs[0], filepath.Join(t.TempDir(), "key")
	check.Must(t, os.WriteFile(keyFile, []byte(strings.Repeat("ab", 16)), 0o600))
	s.user, s.environ = "root", []string{"SETT_BADGER_ENCRYPTION_KEY_FILE=" + keyFile}
	s.write(0, member{applied: 10})
	s.start(0)
	s.expect(0, 10)
	s.handBack(0, "error: the member must be stopped")
	check.Must(t, s.running[0].Stop())
	state, older := filepath.Join(dir, "member", "sett", "state"), filepath.Join(t.TempDir(), "state")
	check.Must(t, os.CopyFS(older, os.DirFS(state)))

	_, err := HandBack(t.Context(), Handback{Dir: dir})
	expectError(t, err, "is encrypted")
	expectFence(t, dir, wholeFence)
	s.handBack(0, "Handed back 10 keys")
	s.start(0) // etcd has not run, so Sett continues under its old id
	s.expect(0, 10)
	expectFence(t, dir, wholeFence)
	c := s.client(0, s.user)
	for i := uint64(11); i <= 100; i++ {
		_, err := c.Put(s.context(), keyOf(i), valueOf(i))
		check.Must(t, err)
	}
	index := func(c *clientv3.Client) uint64 {
		status, err := c.Status(s.context(), s.clients[0])
		check.Must(t, err)
		return status.RaftIndex
	}
	beforeGrant := index(c)
	lease, err := c.Grant(s.context(), 3600)
	check.Must(t, err)
	afterGrant := index(c)
	s.running[0].Kill()
	s.start(0) // the election changes no data
	s.expect(0, 100)
	s.running[0].Kill()
	check.Must(t, os.RemoveAll(state), os.Rename(older, state))
	before := check.Files(t, state)
	s.handBack(0, "Handed back 100 keys")
	s.handBack(0, "already")
	expectFence(t, dir, "")
	if !reflect.DeepEqual(before, check.Files(t, filepath.Join(dir, "sett.aside", "state"))) {
		t.Error("Sett's data has changed")
	}
	db, err := etcd.Describe(s.context(), databaseIn(dir))
	if at := db.ConsistentIndex; err != nil || at <= beforeGrant || at > afterGrant {
		t.Errorf("the database is at %d, and the last change between %d and %d: %v", at, beforeGrant, afterGrant, err)
	}
	path, _ := program()
	serve := procs.Command(path, "serve", "--data-dir", dir)
	serve.Args[0] = "sett"
	s.expectExit(procs.Spawn(t, serve), "was handed back")

	other := t.TempDir()
	check.Must(t, os.Rename(filepath.Join(dir, "member"), filepath.Join(other, "member")))
	s.start(0)
	s.expectExit(s.running[0], "etcd's files are gone")
	s.dirs[0] = other
	s.start(0)
	c = s.client(0, s.user)
	got, err := c.Get(s.context(), keyOf(100))
	if err != nil || got.Count != 1 || got.Header.ClusterId == clusterID || got.Header.MemberId != s.members[0].ID {
		t.Errorf("the last key is %.200v, %v", got, err)
	}
	_, err = c.KeepAliveOnce(s.context(), lease.ID)
	check.Must(t, err)
}

// The keys are only in the memtable and in the Raft log.
func TestHandBackAfterAKill(t *testing.T) {
	long.Test(t)
	s := newStandIns(t, 1)
	s.write(0, member{applied: 10})
	s.start(0)
	s.expect(0, 10)
	_, err := s.client(0, s.user).Put(s.context(), keyOf(11), strings.Repeat("chunks ", 100_000))
	check.Must(t, err)
	s.running[0].Kill()
	s.handBack(0, "Handed back 11 keys")
}

func (s *standIns) expectExit(p *procs.Process, reason string) {
	s.t.Helper()
	select {
	case <-p.Gone():
	case <-s.context().Done():
	}
	if p.Running() || p.Wait() == nil || !strings.Contains(p.Output(), reason) {
		s.t.Fatalf("want a failure with %q, got:\n%s", reason, p.Output())
	}
}
