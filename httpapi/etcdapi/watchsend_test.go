package etcdapi

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// senderRig is a watchSender on a node at revision 5. Its watches begin at revision 2, and the test delivers their batches.
type senderRig struct {
	Store
	pb.Watch_WatchServer
	*watchSender
	t     *testing.T
	asked chan struct{}

	logMu sync.Mutex
	log   []string
}

type watcherAt5 struct{ replica.Dozer }

func (watcherAt5) Position() kv.Revision { return 0 }

func (watcherAt5) Revision() kv.Revision { return 5 }

func (r *senderRig) Revision() kv.Revision { return 5 }

func (r *senderRig) MemberNumber(string) uint64 { return 1 }

func (r *senderRig) Send(resp *pb.WatchResponse) error {
	r.logMu.Lock()
	defer r.logMu.Unlock()
	for _, e := range resp.GetEvents() {
		r.log = append(r.log, fmt.Sprintf("%d: event %d", resp.GetWatchId(), e.GetKv().GetModRevision()))
	}
	if len(resp.GetEvents()) == 0 && !resp.GetCreated() && !resp.GetCanceled() {
		r.log = append(r.log, fmt.Sprintf("%d: mark %d", resp.GetWatchId(), resp.GetHeader().GetRevision()))
	}
	return nil
}

func rigConfig(r *senderRig) Config {
	return Config{Store: r, ClusterID: func() uint64 { return 0 }, Term: func() uint64 { return 1 }}
}

func newSenderRig(t *testing.T) *senderRig {
	r := &senderRig{t: t, asked: make(chan struct{}, 1)}
	s := &Server{cfg: rigConfig(r)}
	r.watchSender = newWatchSender(s, r, func(error) {})
	go r.serveProgress(t.Context(), r.asked)
	return r
}

func (r *senderRig) watch(id int64, from kv.Revision) *watch {
	w := &watch{Dozer: watcherAt5{}, id: id, from: from}
	r.add(w, func() {})
	return w
}

// batch delivers one event for each revision, or a progress mark without any.
func (r *senderRig) batch(w *watch, upTo kv.Revision, revs ...kv.Revision) {
	b := kv.WatchBatch{Revision: upTo}
	for _, rev := range revs {
		b.Events = append(b.Events, &kv.Event{Type: kv.EventDelete, Revision: rev})
	}
	go r.deliver(w, b, true)
	synctest.Wait()
}

// want checks the responses since the last call, after d has passed.
func (r *senderRig) want(d time.Duration, want ...string) {
	r.t.Helper()
	wait.For(r.t.Context(), d)
	synctest.Wait()
	r.logMu.Lock()
	defer r.logMu.Unlock()
	if !slices.Equal(r.log, want) {
		r.t.Errorf("sent %q, want %q", r.log, want)
	}
	r.log = nil
}

func TestMarkWaitsForEventsAndHoldsLaterOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newSenderRig(t)
		fast, slow := r.watch(1, 2), r.watch(2, 2)
		r.asked <- struct{}{}
		r.want(time.Minute)
		r.batch(fast, 7, 7)
		r.want(0, "1: event 7") // a watch that is far behind holds back no other
		r.batch(slow, 5, 3)
		r.want(maxPoll, "2: event 3")
		r.batch(fast, 8, 8)
		r.want(0)
		r.batch(slow, 9, 6, 9)
		r.want(0, "2: event 6")
		wait.For(t.Context(), maxPoll)
		r.logMu.Lock()
		slices.Sort(r.log) // the two watches go on in any order
		r.logMu.Unlock()
		r.want(0, "-1: mark 7", "1: event 8", "2: event 9")
	})
}

func TestBarrierEndsIfAWatchStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newSenderRig(t)
		fast, slow := r.watch(1, 6), r.watch(2, 2)
		r.asked <- struct{}{}
		synctest.Wait()
		r.batch(fast, 6, 6)
		r.batch(slow, 5, 5)
		r.want(minPoll, "1: event 6", "2: event 5")
		r.batch(fast, 7, 7)
		r.want(0)
		r.want(maxBarrier, "1: event 7")
		r.batch(fast, 8, 8)
		r.want(0, "1: event 8")
	})
}

func TestMarkIsNeverFollowedByAnOlderOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newSenderRig(t)
		w := r.watch(1, 6)
		r.asked <- struct{}{}
		r.want(0, "-1: mark 5")
		r.batch(w, 4)
		r.want(0, "1: mark 5")
	})
}

func TestFutureWatchGetsNoMarkBeforeItsStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newSenderRig(t)
		r.watch(1, 6)
		future := r.watch(2, 100)
		r.asked <- struct{}{}
		r.batch(future, 5)
		r.want(time.Minute)
		r.remove(future, &pb.WatchResponse{Canceled: true})
		r.want(maxPoll, "-1: mark 5")
	})
}
