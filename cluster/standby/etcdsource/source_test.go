package etcdsource

import (
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/etcdfile"
	"github.com/settkv/sett/test/check"
)

func TestOpenNamesBadInput(t *testing.T) {
	t.Parallel()
	for want, src := range map[string]kv.StandbySource{
		"no endpoint":           {},
		"must be HOST:PORT":     {Endpoints: []string{"etcd"}},
		"a user and a password": {User: "root"},
		"no certificate in PEM": {CA: "text"},
	} {
		_, err := Open(src, "", etcdfile.Disk{})
		wantError(t, err, want)
	}
}

func TestLeasesAreLookedUpOnceAndThenInTurn(t *testing.T) {
	t.Parallel()
	e := newEtcd(t)
	for id := range int64(40) {
		e.leases[id+1] = 60
	}
	s := openAt(t, e.add(1).url)
	all, err := s.Leases(t.Context())
	check.Must(t, err)
	if n := e.count(pb.Lease_LeaseTimeToLive_FullMethodName); len(all) != 40 || n != 40 {
		t.Errorf("got %d leases with %d requests", len(all), n)
	}
	e.with(func() {
		delete(e.leases, 1)
		e.leases[2] = 5
	})
	for range 5 {
		all, err = s.Leases(t.Context())
		check.Must(t, err)
	}
	if n := e.count(pb.Lease_LeaseTimeToLive_FullMethodName); n > 40 || all[0].ID != 2 || all[0].TTL != 5*time.Second {
		t.Errorf("five lists took %d requests, and begin with %+v", n, all[0])
	}
}

func TestUsersAreReadOnlyAfterAChange(t *testing.T) {
	t.Parallel()
	e := newEtcd(t)
	s := openAt(t, e.add(1).url)
	// Without a revision, each poll lists the users once more.
	for i, c := range []struct{ revision, lists int }{{1, 1}, {1, 0}, {2, 1}, {2, 0}, {0, 2}, {0, 1}} {
		e.with(func() { e.authRevision = uint64(c.revision) })
		_, err := s.Setup(t.Context())
		check.Must(t, err)
		if n := e.count(pb.Auth_UserList_FullMethodName); n != c.lists {
			t.Errorf("poll %d listed the users %d times, want %d", i, n, c.lists)
		}
	}
	checked(t, s, "a", 1)
	if e.count(pb.Auth_UserList_FullMethodName) != 2 {
		t.Error("the check of a switch has not read the passwords again")
	}
}

func TestKeysResumeAndReportACompaction(t *testing.T) {
	t.Parallel()
	e := newEtcd(t)
	e.leases[7] = 60
	for _, key := range []string{"a", "b"} {
		e.items = append(e.items, &mvccpb.KeyValue{Key: []byte(key), Version: 1, CreateRevision: 2, ModRevision: 2})
	}
	s := openAt(t, e.add(1).url)
	rest, err := s.Keys(t.Context(), 9, "b")
	check.Must(t, err)
	if !rest.Next() || rest.Entry().Item.Key != "b" || rest.Next() || rest.Err() != nil {
		t.Errorf("got %+v and %v, want only the key b", rest.Entry(), rest.Err())
	}
	rest.Close()
	all, err := s.Copy(t.Context())
	check.Must(t, err)
	e.with(func() { e.rev, e.compacted = 11, 11 })
	all.Next()
	_, keysErr := s.Keys(t.Context(), 9, "")
	_, countErr := s.Count(t.Context(), 9)
	for i, err := range []error{all.Err(), keysErr, countErr} {
		if !errors.Is(err, role.ErrGap) {
			t.Errorf("read %d: got %v, want a gap", i, err)
		}
	}
}
