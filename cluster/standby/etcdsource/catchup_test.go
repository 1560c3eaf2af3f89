package etcdsource

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore/etcd"
)

func TestBacklogIsReadByWatchesThatShareAPass(t *testing.T) {
	t.Parallel()
	const first, last = 10, 6000
	for name, c := range map[string]struct{ batch, late int64 }{
		"as etcd": {batch: 1000}, "a watch misses the pass": {1000, first + 3*stretch}, "smaller responses": {batch: 700},
	} {
		e := newEtcd(t)
		var canceled atomic.Int64
		var missed atomic.Bool
		e.watch = func(start int64, stream pb.Watch_WatchServer) error {
			e.with(func() { e.rev = last }) // so the first watch falls behind
			end := start + c.batch
			if last-start < minBacklog {
				end = last + 1
			}
			if start == c.late && !missed.Swap(true) {
				end = start
			}
			var list []string
			for rev := start; rev < end; rev++ {
				list = append(list, fmt.Sprint(rev, " a 2"))
			}
			res := events(list...)
			res.Header.Revision = last
			stream.Send(res)
			if r, _ := stream.Recv(); r.GetCancelRequest() != nil {
				canceled.Add(1)
			}
			return stream.Send(&pb.WatchResponse{Canceled: true})
		}
		done, next := errors.New("done"), kv.Revision(first)
		err := openAt(t, e.add(1).url).Follow(t.Context(), first, func(r role.Revision) error {
			next++
			if r.Number != next || r.Changes[0].Item.ModRevision != next || next == last {
				return done
			}
			return nil
		})
		if !errors.Is(err, done) || next != last || c.late != 0 && canceled.Load() == 0 {
			t.Errorf("%s: %v at revision %d, after %d canceled watches", name, err, next, canceled.Load())
		}
	}
}

func TestBlockedStandbyEndsItsWatchesOfABacklog(t *testing.T) {
	t.Parallel()
	const first, watches = 10, 3
	e, canceled := newEtcd(t), make(chan struct{}, watches)
	e.rev = first + watches*stretch
	e.watch = func(start int64, stream pb.Watch_WatchServer) error {
		stream.Send(events(fmt.Sprint(start, " a 2"), fmt.Sprint(start+1, " a 2")))
		if r, _ := stream.Recv(); r.GetCancelRequest() != nil {
			canceled <- struct{}{}
		}
		return nil
	}
	err := openAt(t, e.add(1).url).Follow(t.Context(), first, func(role.Revision) error {
		for range watches {
			select {
			case <-canceled:
			case <-time.After(20 * time.Second):
				return errors.New("a watch goes on")
			}
		}
		return errors.New("all have ended")
	})
	wantError(t, err, "all have ended")
}

// Only a new call of Follow checks that a restarted etcd has not gone back in time.
func TestBacklogIsNotReadFromARestartedMember(t *testing.T) {
	t.Parallel()
	const first = 10
	e := newEtcd(t)
	e.watch = func(start int64, stream pb.Watch_WatchServer) error {
		if start > first {
			return errors.New("a second watch")
		}
		res := events("10 a 2", "11 a 2")
		res.Header.Revision = first + 2*minBacklog
		return stream.Send(res)
	}
	m := e.add(1)
	s := openAt(t, m.url)
	w := &watch{conn: s.client.Conns()[0], patience: s.patience}
	w.folder = folder{done: first, do: func(role.Revision) error {
		m.stop()
		e.serveAt(1, w.conn.Address)
		for wait.For(t.Context(), time.Millisecond) {
			if _, err := etcd.Newest(t.Context(), w.conn); err == nil && w.broken.Load() {
				break
			}
		}
		return nil
	}}
	wantError(t, w.run(t.Context(), first), "the connection has ended")
}
