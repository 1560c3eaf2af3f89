package move

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/settkv/sett/scripts/conformance/rig"
)

func (s *site) handBack() {
	for _, m := range s.members {
		rig.Output(s.t, s.sett("handback", "--data-dir", m.dir))
	}
}

// testFence runs etcd and its tools on a directory that Sett has created.
func testFence(t *testing.T, r release) {
	s := newSite(t, r, 1)
	m := s.members[0]
	m.walDir = filepath.Join(t.TempDir(), "wal")
	s.start(rig.Program(t))
	s.ctl("put a 1")
	data := s.data(m)
	s.stop()
	if out, err := exec.Command(r.etcdutl, "defrag", "--data-dir", m.dir).CombinedOutput(); err == nil {
		t.Errorf("defrag finds a database:\n%s", out)
	}
	for _, gone := range []string{"proxy", "member/snap"} { // a program that embeds etcd ignores proxy
		rig.Must(t, os.RemoveAll(filepath.Join(m.dir, gone)))
		for _, s.more = range [][]string{{"--force-new-cluster"}, nil} {
			s.expectEtcdRefuses()
		}
		s.start(rig.Program(t))
		s.stop()
	}
	s.handBack()
	s.start(r.etcd)
	s.expect("after sett handback", s.data, data)
}

// testUnequalMembers hands back a member that lacks acknowledged writes, one that has them, and a leader whose log also
// has an uncommitted write. The first two form the cluster.
func testUnequalMembers(t *testing.T, r release) {
	s := newSite(t, r, 3)
	s.start(rig.Program(t))
	s.ctl("put a 1")
	var leader int
	rig.Await(t, "three voters", func(ctx context.Context) error {
		out := rig.Output(t, s.sett("members", "--output=json", "--endpoints", s.members[0].clientURL()))
		leader = slices.IndexFunc(s.members, func(m *member) bool {
			status, err := m.Status(ctx, &pb.StatusRequest{})
			return err == nil && status.Leader == status.Header.MemberId
		})
		if leader < 0 || strings.Count(strings.ReplaceAll(out, " ", ""), `"voter":true`) != 3 {
			return errors.New(out)
		}
		return nil
	})
	s.awaitAll()
	s.members[0], s.members[leader] = s.members[leader], s.members[0]
	ahead, current := s.members[0], s.members[1]
	behind := s.members[2]
	rig.Must(t, behind.process.Stop())
	s.ctl("put a 2", "lease grant 9000")
	data := s.data(ahead)
	current.process.Kill()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	if _, err := ahead.Put(ctx, &pb.PutRequest{Key: []byte("uncommitted")}); err == nil {
		t.Fatal("a write without a quorum has succeeded")
	}
	ahead.process.Kill()
	s.handBack()

	s.members, s.more = []*member{current, behind}, []string{"--snapshot-count=1000"} // for etcd 3.4 and 3.5
	s.start(r.etcd)
	s.expect("in the majority", s.data, data)
	s.members = append(s.members, ahead)
	s.spawn(r.etcd, ahead)
	s.ctl("put a 3")
	data = s.data(current)
	ctx, cancel = context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	read := &pb.RangeRequest{Key: []byte("uncommitted"), Serializable: true}
	if got, _ := ahead.Range(ctx, read, grpc.WaitForReady(true)); got.GetCount() > 0 {
		t.Fatal("the former leader serves a write that the cluster lacks")
	}
	// The leader has skipped its compaction, because it was sending a snapshot. The manual's remedy is a restart.
	s.stop()
	s.start(r.etcd)
	s.expect("with the former leader", s.data, data)
}
