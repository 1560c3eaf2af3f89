package etcdsource

import (
	"errors"
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/test/check"
)

func TestRaftLogRevealsARestore(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		rev                int64
		index              uint64
		surveyed, restored bool
	}{
		"writes":       {rev: 1010, index: 1020, surveyed: true},
		"a bump":       {rev: 1e9, index: 1020, restored: true},
		"a small bump": {rev: 12, index: 5, surveyed: true, restored: true},
	} {
		e := newEtcd(t)
		e.index = 20
		s := openAt(t, e.add(1).url)
		if c.surveyed {
			_, err := s.Survey(t.Context())
			check.Must(t, err)
		}
		e.with(func() { e.rev, e.index = c.rev, c.index })
		if got, err := s.WasRestored(t.Context(), 10); err != nil || got != c.restored {
			t.Errorf("%s: %t, %v", name, got, err)
		}
	}
}

func TestBacklogIsReadWithFewStreams(t *testing.T) {
	t.Parallel()
	e := newEtcd(t)
	e.rev, e.maxStreams = 20*stretch, 8
	e.watch = func(start int64, stream pb.Watch_WatchServer) error {
		stream.Send(events(fmt.Sprint(start, " a 2"), fmt.Sprint(start+1, " a 2")))
		<-stream.Context().Done()
		return nil
	}
	s := openWith(t, patience{request: time.Second, scan: time.Minute, idle: 50 * time.Millisecond}, e.add(1).url)
	done := errors.New("done")
	var err error
	for i := 0; i < 5 && !errors.Is(err, done); i++ {
		err = s.Follow(t.Context(), 10, func(role.Revision) error { return done })
	}
	wantError(t, err, "done")
}
