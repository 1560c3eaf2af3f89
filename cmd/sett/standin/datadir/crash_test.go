//go:build linux

package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/snapshot/etcdfile"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/faultdisk"
	"github.com/settkv/sett/test/long"
)

// roleVariable makes this program a disk's server, or the test of power cuts within its own mount namespace.
const roleVariable = "DATADIR_TEST_ROLE"

func TestMain(m *testing.M) {
	if os.Getenv(roleVariable) != "disk" {
		m.Run()
	} else if err := faultdisk.Serve(); err != nil {
		panic(err)
	}
}

var (
	oldFiles  = map[string]string{"db": "old database", "1.snap": "old snapshot", "0.wal": "old log", "1.wal": "more"}
	successor = &etcdfile.Member{Cluster: 1, ID: 2, Index: 3, Term: 4}
)

func newFiles() map[string]string {
	snapshotFile, snapshot := successor.RaftSnapshot()
	logFile, log := successor.Log()
	return map[string]string{"db": "new database", snapshotFile: string(snapshot), logFile: string(log)}
}

func handBack(d *Dir) error {
	write := func(w io.Writer) error {
		_, err := io.WriteString(w, "new database")
		return err
	}
	return inOrder(func() error { return d.HandBack(successor, write) }, d.Unblock)
}

// site is a data directory, and perhaps another one for the log.
type site struct {
	t            *testing.T
	root, walDir string
}

func (s site) open() *Dir {
	d, err := Open(s.root)
	check.Must(s.t, err)
	d.WALDir = s.walDir
	return d
}

// reset leaves only oldFiles, durably.
func (s site) reset() {
	for _, dir := range []string{s.root, s.walDir} {
		entries, _ := files.ReadDir(dir)
		for _, e := range entries {
			check.Must(s.t, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	d := s.open()
	check.Must(s.t, d.mkdir(d.Path(memberName)), d.mkdir(d.Path(snapName)), d.mkdir(d.LogDir()))
	for name, content := range oldFiles {
		dir := d.Path(snapName)
		if filepath.Ext(name) == ".wal" {
			dir = d.LogDir()
		}
		check.Must(s.t, d.write(filepath.Join(dir, name), []byte(content)))
	}
}

// find returns the files of etcd that are in its places, and those elsewhere.
func (s site) find() (inPlace, elsewhere map[string]string) {
	inPlace, elsewhere = map[string]string{}, map[string]string{}
	d := s.open()
	for _, top := range []string{s.root, s.walDir} {
		_ = filepath.WalkDir(top, func(path string, _ fs.DirEntry, _ error) error {
			content, _ := os.ReadFile(path)
			switch name, dir := filepath.Base(path), filepath.Dir(path); {
			case name != "db" && !slices.Contains([]string{".wal", ".snap"}, filepath.Ext(name)):
			case dir == d.Path(snapName) || dir == d.LogDir():
				inPlace[name] = string(content)
			default:
				elsewhere[name] = string(content)
			}
			return nil
		})
	}
	return inPlace, elsewhere
}

func (s site) expectFenced(when string) {
	s.t.Helper()
	d := s.open()
	inPlace, elsewhere := s.find()
	closed := isFile(d.Path(proxyName)) && isFile(d.Path(snapName)) && files.Exists(d.Path(logName))
	if !closed || !d.Fenced || d.HandedBack() || d.Interrupted() || len(inPlace) > 0 || !maps.Equal(elsewhere, oldFiles) {
		s.t.Fatalf("%s: closed %t, record %+v, in place %q, elsewhere %q", when, closed, d.Record, inPlace, elsewhere)
	}
}

// expectOneOwner checks that etcd can start only on the files current, and only while the record agrees.
func (s site) expectOneOwner(when string, current map[string]string) {
	s.t.Helper()
	d := s.open()
	inPlace, _ := s.find()
	etcdOwns := !d.Fenced || d.HandedBack()
	switch {
	case etcdOwns && !maps.Equal(inPlace, current):
		s.t.Fatalf("%s: etcd owns the files %q", when, inPlace)
	case !etcdOwns && !isFile(d.Path(proxyName)):
		s.t.Fatalf("%s: etcd can start in Sett's directory", when)
	case !etcdOwns && !d.Interrupted() && len(inPlace) > 0:
		s.t.Fatalf("%s: the files %q look new", when, inPlace)
	}
}

// runUntil ends a change at one of its steps, without any clean-up. It reports whether the change has fewer steps.
func (s site) runUntil(step int, change func(*Dir) error) (complete bool) {
	d := s.open()
	d.onStep = func() {
		step--
		if step < 0 {
			runtime.Goexit()
		}
	}
	var wg sync.WaitGroup
	var err error
	wg.Go(func() { err = change(d) })
	wg.Wait()
	check.Must(s.t, err)
	return step >= 0
}

// crashEverywhere calls crash at each step of a move to Sett, of the way back, and of taking that back.
func (s site) crashEverywhere(crash func()) {
	changes := []func(*Dir) error{(*Dir).Fence, handBack, (*Dir).Fence}
	for i, current := range []map[string]string{oldFiles, newFiles(), newFiles()} {
		for step, complete := 0, false; !complete; step++ {
			when := fmt.Sprintf("change %d, step %d", i, step)
			s.reset()
			for _, earlier := range changes[:i] {
				check.Must(s.t, earlier(s.open()))
			}
			complete = s.runUntil(step, changes[i])
			crash()
			s.expectOneOwner(when, current)
			if complete && i != 1 {
				s.expectFenced(when)
			} else if complete && files.Exists(filepath.Join(s.root, proxyName)) {
				s.t.Fatalf("%s: etcd can't start", when)
			}
			check.Must(s.t, s.open().Fence())
			s.expectFenced("the start after " + when)
		}
	}
}

func TestCrashAtEachStepLeavesOneOwner(t *testing.T) {
	long.Test(t)
	site{t, t.TempDir(), ""}.crashEverywhere(func() {})
}

// The data directory and that of the log are the mount points of two disks.
func TestPowerCutAtEachStepLeavesOneOwner(t *testing.T) {
	long.Test(t)
	if os.Getenv(roleVariable) == "" {
		long.Need(t, "a mount namespace, FUSE and loop devices", faultdisk.Probe(), errors.ErrUnsupported)
		cmd := exec.Command("unshare", "--mount", os.Args[0], "-test.v", "-test.run", "^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), roleVariable+"=isolated")
		out, err := cmd.CombinedOutput()
		t.Logf("%s", out)
		check.Must(t, err)
		return
	}
	var disks []*faultdisk.Disk
	for range 2 {
		server := exec.Command(os.Args[0])
		server.Env = []string{roleVariable + "=disk"}
		disk, err := faultdisk.Open(t.TempDir(), 64<<20, server)
		check.Must(t, err)
		t.Cleanup(func() { check.Must(t, disk.Close()) })
		disks = append(disks, disk)
	}
	check.Must(t, disks[0].Mount(), disks[1].Mount())
	rng, cuts := rand.New(rand.NewPCG(long.Seed(t), 0)), 0
	site{t, disks[0].Dir, disks[1].Dir}.crashEverywhere(func() {
		cuts++
		for _, disk := range disks {
			_, err := disk.CutPower(faultdisk.Cut{Seed: rng.Uint64(), Within: time.Millisecond})
			check.Must(t, err, disk.Mount())
		}
	})
	t.Logf("%d power cuts", cuts)
}

func TestFailedHandBackLeavesTheFence(t *testing.T) {
	s := site{t, t.TempDir(), t.TempDir()}
	s.reset()
	check.Must(t, s.open().Fence())
	err := s.open().HandBack(successor, func(io.Writer) error { return syscall.ENOSPC })
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("on a full disk: %v", err)
	}
	s.expectFenced("after the failure")
}

func TestFilesBelongToTheOwnerOfTheDirectory(t *testing.T) {
	long.Test(t)
	const user = 4711
	s := site{t, t.TempDir(), ""}
	long.Need(t, "root", os.Chown(s.root, user, user), os.ErrPermission, syscall.EINVAL)
	check.Must(t, s.open().Fence(), handBack(s.open()))
	for name := range check.Files(t, s.root) {
		var stat syscall.Stat_t
		if err := syscall.Stat(filepath.Join(s.root, name), &stat); err != nil || stat.Uid != user || stat.Gid != user {
			t.Errorf("%s belongs to %d:%d, %v", name, stat.Uid, stat.Gid, err)
		}
	}
}
