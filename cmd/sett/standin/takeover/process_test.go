//go:build linux

package takeover

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/snapshot/restore/etcd"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/faultdisk"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/nocloud"
	"github.com/settkv/sett/test/procs"
)

// roleVariable makes this program a disk's server, or the test of power cuts within its own mount namespace.
const roleVariable = "TAKEOVER_TEST_ROLE"

var work string // for the binary

func TestMain(m *testing.M) {
	if os.Getenv(roleVariable) == "disk" {
		if err := faultdisk.Serve(); err != nil {
			panic(err)
		}
		return
	}
	nocloud.Isolate()
	var err error
	if work, err = os.MkdirTemp("", "sett-takeover"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(work)
	long.Parallel(4) // the tests mostly wait
	m.Run()
}

var program = sync.OnceValues(func() (string, error) {
	path := filepath.Join(work, "etcd")
	return path, procs.Build(context.Background(), path)
})

// standIns are the members of one cluster of etcd, with the ids 0xa0 and on.
type standIns struct {
	t             *testing.T
	dirs, clients []string
	members       []etcd.Member
	running       []*procs.Process
	user          string
	// flags follow the usual ones, and override them.
	flags []string
	// environ has further variables.
	environ []string
}

func newStandIns(t *testing.T, n int) *standIns {
	s := &standIns{t: t, running: make([]*procs.Process, n)}
	for i := range n {
		addrs := procs.Addrs(t, 2)
		s.dirs, s.clients = append(s.dirs, t.TempDir()), append(s.clients, "http://"+addrs[0])
		s.members = append(s.members, etcd.Member{ID: uint64(0xa0 + i), Name: fmt.Sprint("m", i), PeerURLs: []string{"http://" + addrs[1]}})
	}
	return s
}

func (s *standIns) write(i int, m member) {
	m.id, m.members, m.withPassword = s.members[i].ID, s.members, s.user != ""
	m.write(s.t, s.dirs[i])
}

// start starts members. Each lists only itself, as after an upgrade by kubeadm.
func (s *standIns) start(members ...int) {
	path, err := program()
	check.Must(s.t, err)
	for _, i := range members {
		m := s.members[i]
		cmd := procs.Command(path, append([]string{
			"--name", m.Name, "--data-dir", s.dirs[i], "--initial-cluster", m.Name + "=" + m.PeerURLs[0],
			"--listen-client-urls", s.clients[i], "--advertise-client-urls", s.clients[i],
			"--listen-peer-urls", m.PeerURLs[0], "--initial-advertise-peer-urls", m.PeerURLs[0],
		}, s.flags...)...)
		cmd.Env = append(cmd.Env, s.environ...)
		s.running[i] = procs.Spawn(s.t, cmd)
	}
}

// listAll makes later starts list all members, in a state of the cluster.
func (s *standIns) listAll(state string) {
	var list []string
	for _, m := range s.members {
		list = append(list, m.Name+"="+m.PeerURLs[0])
	}
	s.flags = []string{"--initial-cluster", strings.Join(list, ","), "--initial-cluster-state", state, "--strict-reconfig-check=false"}
}

func (s *standIns) context() context.Context {
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	s.t.Cleanup(cancel)
	return ctx
}

func (s *standIns) client(i int, user string) *clientv3.Client {
	s.t.Helper()
	check.Must(s.t, blackbox.AwaitReady(s.context(), s.clients[i]))
	c, err := clientv3.New(clientv3.Config{Endpoints: s.clients[i : i+1], Username: user, Password: password, Logger: zap.NewNop()})
	check.Must(s.t, err)
	s.t.Cleanup(func() { _ = c.Close() })
	return c
}

// expect checks that member i serves the first n keys of etcd with their revisions, under etcd's ids.
func (s *standIns) expect(i int, n uint64) {
	s.t.Helper()
	c := s.client(i, s.user)
	got, err := c.Get(s.context(), "/registry/", clientv3.WithPrefix())
	check.Must(s.t, err)
	if h := got.Header; got.Count != int64(n) || h.Revision < int64(n+1) || h.ClusterId != clusterID || h.MemberId != s.members[i].ID {
		s.t.Fatalf("member %d has %d keys and the header %v, want %d keys", i, got.Count, h, n)
	}
	for j, item := range got.Kvs {
		if j := uint64(j + 1); string(item.Key) != keyOf(j) || string(item.Value) != valueOf(j) || item.ModRevision != int64(j+1) {
			s.t.Fatalf("member %d has %.100v as key %d", i, item, j)
		}
	}
	_, err = c.KeepAliveOnce(s.context(), leaseID)
	check.Must(s.t, err)
}

// expectRefusal waits until member i gives a reason for not being ready, and checks that it serves no read.
func (s *standIns) expectRefusal(i int, reason string) {
	s.t.Helper()
	s.expectFailure(i, "/v1/kv?prefix=/", reason)
}

// expectUnready waits until the readiness of member i gives a reason.
func (s *standIns) expectUnready(i int, reason string) {
	s.t.Helper()
	s.expectFailure(i, "/readyz?verbose", reason)
}

// expectFailure waits until a GET of path on member i fails with a reason. It must not succeed meanwhile.
func (s *standIns) expectFailure(i int, path, reason string) {
	s.t.Helper()
	check.Must(s.t, blackbox.Await(s.context(), reason, func(ctx context.Context) error {
		got, err := blackbox.Send(ctx, "GET", s.clients[i]+path, "")
		if err == nil && got.OK() {
			s.t.Fatalf("member %d serves %s: %.200s", i, path, got)
		}
		if err == nil && !got.Has(reason) {
			err = errors.New(got.String())
		}
		return err
	}))
}

func TestContinuesFromNewestMemberAndStaysClosed(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := newStandIns(t, 3)
	s.user = "root"
	s.write(0, member{applied: 90, last: 95})
	s.write(1, member{applied: 100})
	s.write(2, member{applied: 50})
	before := check.Files(t, filepath.Join(s.dirs[1], "member", "snap"))
	s.start(0, 1)
	s.expect(0, 100)
	list, err := s.client(0, s.user).MemberList(s.context())
	if err != nil || len(list.Members) != 3 {
		t.Fatalf("the members are %v, %v", list, err)
	}
	s.start(2)
	s.expect(2, 100)
	if _, err := s.client(2, "").Get(s.context(), keyOf(1)); !errors.Is(err, rpctypes.ErrUserEmpty) {
		t.Errorf("a read without a login: %v", err)
	}
	s.expect(1, 100)
	aside, err := filepath.Glob(filepath.Join(s.dirs[1], "before-sett-*", "snap"))
	if len(aside) != 1 {
		t.Fatalf("etcd's files are in %v, %v", aside, err)
	}
	if after := check.Files(t, aside[0]); !reflect.DeepEqual(before, after) {
		t.Error("etcd's files have changed")
	}
}

func TestMembersWithoutFilesWaitForTheOneThatHasThem(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := newStandIns(t, 3)
	s.user = "root"
	s.write(0, member{applied: 10})
	s.listAll("new")
	s.start(0)
	s.expectUnready(0, "waiting to form")
	s.start(1, 2)
	s.expectUnready(0, "--force-new-cluster")
	s.expectUnready(1, "m0 has the data of etcd")
	s.expectUnready(2, "m0 has the data of etcd")
	check.Must(t, s.running[0].Stop(), s.running[1].Stop(), s.running[2].Stop())
	s.flags = []string{"--force-new-cluster"}
	s.start(0)
	s.expect(0, 10)
}

// A member is removed while it is down. It stays out with etcd's files and with Sett's, and joins again once member/ is deleted.
func TestRemovedMemberStaysOutUntilItsFilesAreDeleted(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := newStandIns(t, 3)
	for i := range 3 {
		s.write(i, member{applied: 10})
	}
	s.listAll("existing")
	s.start(0, 1)
	c := s.client(0, "")
	remove := func() {
		t.Helper()
		_, err := c.MemberRemove(s.context(), s.members[2].ID)
		check.Must(t, err)
	}
	addAgain := func(paths ...string) {
		t.Helper()
		added, err := c.MemberAdd(s.context(), s.members[2].PeerURLs)
		check.Must(t, err)
		for _, path := range paths {
			check.Must(t, os.RemoveAll(filepath.Join(s.dirs[2], path)))
		}
		s.members[2].ID = added.Member.ID
		s.start(2)
		s.expect(2, 10)
	}
	remove()
	s.start(2)
	s.expectUnready(2, "member a2, which was removed")
	check.Must(t, s.running[2].Stop())
	addAgain(".")

	check.Must(t, s.running[2].Stop())
	remove()
	s.start(2)
	if err := s.running[2].Wait(); err != nil || !strings.Contains(s.running[2].Output(), "permanently removed") {
		t.Fatalf("a start after the removal: %v\n%s", err, s.running[2].Output())
	}
	addAgain("member")
}

func TestPromotedLearnersVote(t *testing.T) {
	dir := t.TempDir()
	member{id: 1, applied: 5, voters: []uint64{1, 2}, members: []etcd.Member{{ID: 1}, {ID: 2, Learner: true}, {ID: 3, Learner: true}}}.write(t, dir)
	got, err := Open(t.Context(), Config{Name: "m1", Dir: dir})
	check.Must(t, err)
	if !reflect.DeepEqual(got.data.Voters, []uint64{1, 2}) {
		t.Errorf("the voters are %v, want 1 and 2", got.data.Voters)
	}
}

func TestNoticesLaterChangesOfEtcdFiles(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := newStandIns(t, 1)
	// restart applies change to the stopped member, and checks whether a key that Sett has written is there afterwards.
	restart := func(keys uint64, kept bool, change func()) {
		t.Helper()
		_, err := s.client(0, "").Put(s.context(), "later", "1")
		check.Must(t, err, s.running[0].Stop())
		change()
		s.start(0)
		s.expect(0, keys)
		if got, err := s.client(0, "").Get(s.context(), "later"); err != nil || (got.Count == 1) != kept {
			t.Fatalf("Sett's own key: %v, %v", got, err)
		}
	}
	restore := func(keys uint64) func() {
		return func() {
			check.Must(t, os.RemoveAll(filepath.Join(s.dirs[0], "member")))
			s.write(0, member{applied: keys, restored: true})
		}
	}
	restore(10)()
	s.start(0)
	restart(10, true, func() {})
	restart(10, false, restore(10))
	restart(5, false, restore(5))
	restart(5, true, func() { // a copy changes all times
		dir := t.TempDir()
		check.Must(t, os.CopyFS(dir, os.DirFS(s.dirs[0])))
		s.dirs[0] = dir
	})
	restart(5, true, func() {
		s.write(0, member{applied: 7})
		s.start(0)
		if err := s.running[0].Wait(); err == nil || !strings.Contains(s.running[0].Output(), "etcd has run in") {
			t.Fatalf("a start after a run of etcd: %v\n%s", err, s.running[0].Output())
		}
		removeEtcdFiles(t, s.dirs[0])
	})
}

// TestPowerCutsLoseNothing cuts the power of all members again and again, a little later each time, until they have taken over.
func TestPowerCutsLoseNothing(t *testing.T) {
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
	const keys = 20_000
	rng := rand.New(rand.NewPCG(long.Seed(t), 0))
	s, disks := newStandIns(t, 3), make([]*faultdisk.Disk, 3)
	s.user = "root"
	for i := range disks {
		server := exec.Command(os.Args[0])
		server.Env = []string{roleVariable + "=disk"}
		var err error
		disks[i], err = faultdisk.Open(s.dirs[i], 1<<30, server)
		check.Must(t, err)
		t.Cleanup(func() { check.Must(t, disks[i].Close()) })
	}
	for i, d := range disks {
		check.Must(t, d.Mount())
		s.dirs[i] = filepath.Join(d.Dir, "etcd")
		s.write(i, member{applied: keys - uint64(i)})
		check.Must(t, d.Mount()) // flushes this disk alone, whereas a sync would stall the machine's other tests
	}
	cut := func() (lost int) {
		var wg sync.WaitGroup
		bytes, errs := make([]int, 3), make([]error, 3)
		for i, d := range disks {
			c := faultdisk.Cut{Seed: rng.Uint64(), Within: 100 * time.Millisecond}
			wg.Go(func() {
				bytes[i], errs[i] = d.CutPower(c)
				s.running[i].Kill()
				errs[i] = errors.Join(errs[i], d.Mount())
			})
		}
		wg.Wait()
		check.Must(t, errs...)
		return bytes[0] + bytes[1] + bytes[2]
	}
	// An interrupted restore blocks the next one for a while, so the cuts follow the steps in the log, not the time.
	for _, step := range []string{"node started", "formation: promised", "cluster formed", "taking over", "taking over", "a backup was restored", "has taken over"} {
		s.start(0, 1, 2)
		check.Must(t, blackbox.Await(s.context(), step, func(ctx context.Context) error {
			if strings.Contains(s.running[0].Output(), step) || blackbox.Ready(ctx, s.clients[0]) == nil {
				return nil
			}
			if out := s.running[0].Output(); strings.Contains(out, "taking over") && !strings.Contains(step, " was ") && !strings.Contains(step, "has ") {
				return nil // the last cut came after the step
			}
			return errors.New("it is not in the log")
		}))
		wait.For(t.Context(), time.Duration(rng.Int64N(int64(100*time.Millisecond))))
		t.Logf("a cut after %q has lost %d bytes", step, cut())
	}
	s.start(0, 1, 2)
	for i := range disks {
		s.expect(i, keys)
	}
}
