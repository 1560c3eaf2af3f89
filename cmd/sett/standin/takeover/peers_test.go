//go:build linux

package takeover

import (
	"context"
	"errors"
	"reflect"
	"testing"

	"github.com/settkv/sett/snapshot/restore/etcd"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

func TestWithLoginsOnlyAnAddedNodeJoins(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := newStandIns(t, 2)
	s.user = "root"
	member{id: s.members[0].ID, members: s.members[:1], withPassword: true, applied: 10}.write(t, s.dirs[0])
	s.listAll("existing")
	s.start(0)
	s.expect(0, 10)
	check.Must(t, s.running[0].Stop())
	s.start(0) // only now it uses the list in its flags
	c := s.client(0, s.user)
	s.start(1)
	s.expectUnready(1, "add its peer URL with etcdctl member add")
	added, err := c.MemberAdd(s.context(), s.members[1].PeerURLs)
	check.Must(t, err)
	s.members[1].ID = added.Member.ID
	s.expect(1, 10)
}

func TestRestoredClusterWithLoginsAdmitsItsListedMembers(t *testing.T) {
	long.Test(t)
	t.Parallel()
	lost, target := newStandIns(t, 1), t.TempDir()
	lost.user = "root"
	lost.write(0, member{applied: 10})
	lost.start(0)
	lost.expect(0, 10)
	check.Must(t, lost.running[0].Stop())
	lost.environ = []string{"SETT_BACKUP_TARGET=" + target}
	lost.start(0)
	lost.expect(0, 10)

	s := newStandIns(t, 3)
	path, _ := program()
	check.Must(t, blackbox.Await(s.context(), "a backup", func(context.Context) error {
		restore := procs.Command(path, "node", "restore", target, "--data-dir", s.dirs[0], "--id", "m0")
		restore.Args[0] = "sett"
		if out, err := restore.CombinedOutput(); err != nil {
			return errors.New(string(out))
		}
		return nil
	}))
	s.listAll("new")
	s.start(0)
	for _, i := range []int{1, 2} { // the last one comes when the cluster serves
		s.start(i)
		got, err := s.client(i, lost.user).Get(s.context(), keyOf(10))
		if err != nil || got.Count != 1 {
			t.Fatalf("member %d has %.100v, %v", i, got, err)
		}
		_, err = s.client(i, "").Get(s.context(), keyOf(10))
		expectError(t, err, "user name is empty")
	}
}

func TestPeersOnUnixSocketsMoveBothWays(t *testing.T) {
	long.Test(t)
	_, err := program() // the build needs the module's directory
	check.Must(t, err)
	t.Chdir(t.TempDir())
	for scheme, flags := range map[string][]string{"unix": nil, "unixs": {"--peer-auto-tls"}} {
		s := newStandIns(t, 2)
		s.flags = flags
		s.members[0].PeerURLs = []string{scheme + "://localhost:1"}
		s.members[1].PeerURLs = []string{scheme + "://localhost:2"}
		s.write(0, member{applied: 10})
		s.write(1, member{applied: 10})
		s.start(0, 1)
		s.expect(0, 10)
		s.expect(1, 10)
		check.Must(t, s.running[1].Stop(), s.running[0].Stop())
		s.handBack(0, "Handed back 10 keys")
		db, err := etcd.Describe(s.context(), databaseIn(s.dirs[0]))
		if err != nil || !reflect.DeepEqual(db.Members, s.members) {
			t.Errorf("etcd gets the members %v (%v), want %v", db.Members, err, s.members)
		}
	}
}
