package move

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// testRoundTrip moves a cluster with a past to Sett and back: first in place, and then by a snapshot.
func testRoundTrip(t *testing.T, r release) {
	s := newSite(t, r, 3)
	first := s.members[0]
	first.walDir = filepath.Join(t.TempDir(), "wal")
	s.livePast()
	data, roster := s.data(first), s.roster(first)
	snapshot := s.snapshot()
	for _, m := range s.members {
		rig.Output(t, s.precheck(snapshot, m))
	}
	moveIn := func(writes ...string) {
		s.stop()
		s.start(rig.Program(t))
		s.expect("on Sett", s.data, data)
		s.expect("on Sett", s.roster, roster)
		s.ctl(writes...)
		data, snapshot = s.data(first), s.snapshot()
		s.expect("after Sett's writes", s.data, data)
		s.stop()
		s.expectEtcdRefuses()
	}

	moveIn("put a sett", "del b", "user add bob:"+password, "lease grant 7000")
	for _, m := range s.members {
		rig.Output(t, s.sett("handback", "--data-dir", m.dir))
	}
	s.start(r.etcd)
	s.expect("after sett handback", s.data, data)
	s.expect("after sett handback", s.roster, roster)

	s.ctl("put a back")
	data = s.data(first)
	moveIn("put b again", "del a", "user delete ann")
	s.restore(snapshot, "third")
	s.start(r.etcd)
	s.expect("after the restore of Sett's snapshot", s.data, data)
}

// livePast runs etcd through a restore and the replacement of a member, and turns logins on.
func (s *site) livePast() {
	s.start(s.etcd)
	lease := strings.Fields(s.ctl("put a 1", "put a 2", "put b 1", "lease grant 9000"))[1]
	s.ctl("put leased 1 --lease=" + lease)
	snapshot := s.snapshot()
	s.stop()
	s.restore(snapshot, "second")
	s.start(s.etcd)

	first, old := s.members[0], s.members[2]
	status, err := old.Status(s.context(), &pb.StatusRequest{})
	rig.Must(s.t, err)
	_ = old.process.Stop() // etcd ends by the signal
	s.members = s.members[:2]
	s.awaitAll()
	s.ctl(fmt.Sprintf("member remove %x", status.Header.MemberId))
	next := s.newMember("next")
	added, err := first.MemberAdd(s.context(), &pb.MemberAddRequest{PeerURLs: []string{next.peerURL()}, IsLearner: true})
	rig.Must(s.t, err)
	s.awaitAll() // the new member may ask any of them for the list
	s.members, s.more = append(s.members, next), []string{"--initial-cluster-state=existing"}
	s.spawn(s.etcd, next)
	rig.Await(s.t, "the promotion", func(ctx context.Context) error {
		_, err := first.MemberPromote(ctx, &pb.MemberPromoteRequest{ID: added.Member.ID})
		return err
	})
	s.awaitAll()

	s.ctl("user add root:"+password, "user grant-role root root", "user add ann:"+password, "role add reader",
		"role grant-permission reader read a c", "user grant-role ann reader")
	s.ctl("auth enable", "lease grant 8000", "del absent", "compact 3") // etcd 3.4 records its position for none of these
}

func (s *site) precheck(snapshot string, m *member) *exec.Cmd {
	return s.sett(append([]string{"precheck", snapshot, "--"}, s.flags(m)...)...)
}

func (s *site) expectEtcdRefuses() {
	s.t.Helper()
	for _, m := range s.members {
		ctx := s.context()
		out, err := exec.CommandContext(ctx, s.etcd, s.flags(m)...).CombinedOutput()
		if err == nil || ctx.Err() != nil {
			s.t.Fatalf("etcd accepts Sett's directory on %s: %v\n%s", m.name, err, out)
		}
	}
}

// testStopUnderLoad ends etcd while clients write, by SIGTERM and by SIGKILL.
func testStopUnderLoad(t *testing.T, r release) {
	for _, killed := range []bool{false, true} {
		s := newSite(t, r, 3)
		s.more = []string{"--snapshot-count=100"}
		s.start(r.etcd)
		var acknowledged sync.Map
		var writers, warm sync.WaitGroup
		ctx, cancel := context.WithCancel(s.context())
		for w := range 12 {
			warm.Add(1)
			warmed := sync.OnceFunc(warm.Done)
			writers.Go(func() {
				defer warmed()
				for i := 0; ; i++ {
					key := fmt.Sprint(w, "/", i)
					put, err := s.members[w%3].Put(ctx, &pb.PutRequest{Key: []byte(key)})
					if err != nil {
						return
					}
					acknowledged.Store(key, put.Header.Revision)
					if i == 30 {
						warmed()
					}
				}
			})
		}
		warm.Wait()
		for _, m := range s.members {
			if killed {
				m.process.Kill()
			}
		}
		s.stop()
		cancel()
		writers.Wait()
		s.start(rig.Program(t))
		got, err := s.members[0].Range(s.context(), &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
		if got.GetCount() == 0 {
			t.Fatalf("Sett has no keys: %v", err)
		}
		for _, item := range got.Kvs {
			acknowledged.CompareAndDelete(string(item.Key), item.ModRevision)
		}
		for key, rev := range acknowledged.Range {
			t.Errorf("killed %t: the key %s of revision %d is lost", killed, key, rev)
		}
		s.stop()
	}
}

// testAlarm checks that the alarm CORRUPT stops the move, and that the remedy works.
func testAlarm(t *testing.T, r release) {
	s := newSite(t, r, 1)
	m := s.members[0]
	s.start(r.etcd)
	s.ctl("put a 1")
	data := s.data(m)
	_, err := m.Alarm(s.context(), &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_CORRUPT})
	rig.Must(t, err)
	if out, err := s.precheck(s.snapshot(), m).Output(); err == nil || !strings.Contains(string(out), "CORRUPT") {
		t.Errorf("sett precheck: %v\n%s", err, out)
	}
	s.stop()
	s.spawn(rig.Program(t), m)
	rig.Await(t, "the refusal", func(ctx context.Context) error {
		_, err := m.Range(ctx, &pb.RangeRequest{Key: []byte("a")})
		if err == nil {
			t.Fatal("Sett serves the data")
		}
		if strings.Contains(err.Error()+m.process.Output(), "alarm CORRUPT") {
			return nil
		}
		return err
	})
	s.stop()
	s.more = []string{"--force-new-cluster"}
	s.start(rig.Program(t))
	s.expect("on Sett", s.data, data)
}
