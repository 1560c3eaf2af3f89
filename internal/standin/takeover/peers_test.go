//go:build linux

package takeover

import (
	"reflect"
	"testing"

	"github.com/settkv/sett/internal/front/etcdimport"
	"github.com/settkv/sett/internal/testing/check"
	"github.com/settkv/sett/internal/testing/long"
)

func TestWithLoginsOnlyAnAddedNodeJoins(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := newStandIns(t, 2)
	s.user = "root"
	member{id: s.members[0].ID, members: s.members[:1], withPassword: true, applied: 10}.write(t, s.dirs[0])
	s.listAll("existing")
	s.start(0)
	c := s.client(0, s.user)
	s.start(1)
	s.expectUnready(1, "add its peer URL with etcdctl member add")
	added, err := c.MemberAdd(s.context(), s.members[1].PeerURLs)
	check.Must(t, err)
	s.members[1].ID = added.Member.ID
	s.expect(1, 10)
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
		db, err := etcdimport.Describe(s.context(), databaseIn(s.dirs[0]))
		if err != nil || !reflect.DeepEqual(db.Members, s.members) {
			t.Errorf("etcd gets the members %v (%v), want %v", db.Members, err, s.members)
		}
	}
}
