package differential

import (
	"cmp"
	"context"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// streamPair is a stream to etcd and one to Sett, with the same watches. Its zero value is closed.
type streamPair struct {
	etcd, sett *stream
	watches    []*watch
}

// watch is a watch on both servers.
type watch struct {
	req        *pb.WatchCreateRequest
	etcd, sett feed
	// from is the first revision whose events were not compared yet. due is the first one whose mark covers the watch.
	from, due int64
}

func (p *streamPair) close() {
	if p.etcd != nil {
		p.etcd.close()
		p.sett.close()
	}
	*p = streamPair{}
}

// watch creates a watch on both streams, and compares the responses.
func (r *run) watch(p *streamPair, req *pb.WatchCreateRequest) {
	if p.etcd == nil {
		p.etcd, p.sett = r.openStream(r.etcd), r.openStream(r.sett)
	}
	w := &watch{req: req, from: cmp.Or(req.StartRevision, r.g.newest+1)}
	// etcd may still have a mark of the last revision on its way, because it got several requests.
	w.due = max(w.from, p.etcd.mark+1)
	created := p.etcd.create(req, &w.etcd)
	r.mustEqual(req, r.neutral(created), r.neutral(p.sett.create(req, &w.sett)))
	switch {
	case created.Canceled:
		r.counts["rejected watches"]++
	case w.from < r.g.compacted:
		r.counts["compacted watches"]++
		r.mustEqual(req, r.neutral(p.etcd.awaitCancellation(&w.etcd)), r.neutral(p.sett.awaitCancellation(&w.sett)))
		r.tolerate(compactedWatchEnds)
		p.etcd.cancel(&w.etcd)
	default:
		r.counts["watches"]++
		p.watches = append(p.watches, w)
	}
}

// cancelWatch cancels the watch of p that n chooses, and compares the responses.
func (r *run) cancelWatch(p *streamPair, n int) {
	if len(p.watches) == 0 {
		return
	}
	r.compareWatches()
	n %= len(p.watches)
	w := p.watches[n]
	r.mustEqual(w.req, r.neutral(p.etcd.cancel(&w.etcd)), r.neutral(p.sett.cancel(&w.sett)))
	p.watches = slices.Delete(p.watches, n, n+1)
}

// resumeWatches continues Sett's watches after a kill as a client does, behind the last event or mark. It creates
// etcd's anew too, so that both streams give out the same ids.
func (r *run) resumeWatches() {
	for i := range r.streams {
		p := &r.streams[i]
		if p.sett == nil {
			continue
		}
		for resp := range p.sett.in {
			p.sett.handle(resp)
		}
		watches := p.watches
		p.close()
		*p = streamPair{r.openStream(r.etcd), r.openStream(r.sett), watches}
		for _, w := range watches {
			w.etcd, w.sett.fragments = feed{}, nil
			r.resume(p.etcd, w, &w.etcd)
			r.resume(p.sett, w, &w.sett)
		}
	}
}

func (r *run) resume(s *stream, w *watch, f *feed) {
	req := proto.CloneOf(w.req)
	req.WatchId, req.StartRevision = 0, max(w.from, f.seen+1)
	if resp := s.create(req, f); resp.Canceled {
		r.t.Fatalf("%s did not resume %s: %s", s, show(req), show(resp))
	}
}

// compareWatches waits for a mark of the newest revision on all streams, and compares the events before it.
func (r *run) compareWatches() {
	for _, p := range r.streams {
		for _, w := range p.watches {
			for r.g.newest < w.due {
				r.call(&pb.PutRequest{Key: []byte("tick")})
			}
		}
	}
	for _, p := range r.streams {
		if len(p.watches) > 0 {
			p.sett.awaitMark(r.g.newest)
			p.etcd.awaitMark(r.g.newest)
		}
		for _, w := range p.watches {
			r.compareEvents(w)
		}
	}
}

func (r *run) compareEvents(w *watch) {
	want, got := w.etcd.events, w.sett.events
	for i := range min(len(want), len(got)) {
		if want[i].Kv.ModRevision == r.g.compacted && want[i].PrevKv == nil && got[i].PrevKv != nil && w.req.PrevKv {
			r.tolerate(oldestPrevious)
			got[i].PrevKv = nil
		}
		r.mustEqual(w.req, want[i], got[i])
	}
	if n := min(len(want), len(got)); len(want) != len(got) {
		r.t.Fatalf("etcd sent %d events and Sett %d\nrequest: %s\nthe first that only one sent: %s",
			len(want), len(got), show(w.req), show(slices.Concat(want[n:], got[n:])[0]))
	}
	r.counts["events"] += len(want)
	w.etcd.events, w.sett.events, w.from = nil, nil, r.g.newest+1
}

// allWatches is the watch id of a progress mark for a whole stream.
const allWatches = -1

// stream is a stream of watches to one server.
type stream struct {
	t      *testing.T
	isEtcd bool
	client pb.Watch_WatchClient
	close  context.CancelFunc
	in     chan *pb.WatchResponse
	err    error // valid once in is closed
	feeds  map[int64]*feed
	mark   int64 // the last progress mark for all watches
}

// feed is what one watch has received.
type feed struct {
	id        int64
	events    []*mvccpb.Event // not compared yet
	fragments []*mvccpb.Event // of an incomplete response; see fragmentSize
	seen      int64           // the feed has had all events up to this revision
}

func (r *run) openStream(conn *grpc.ClientConn) *stream {
	ctx, cancel := context.WithCancel(r.t.Context())
	client, err := pb.NewWatchClient(conn).Watch(ctx)
	rig.Must(r.t, err)
	s := &stream{
		t: r.t, isEtcd: conn == r.etcd, client: client, close: cancel,
		in: make(chan *pb.WatchResponse, 1<<16), feeds: map[int64]*feed{},
	}
	go func() {
		defer close(s.in)
		for s.err == nil {
			var resp *pb.WatchResponse
			if resp, s.err = client.Recv(); s.err == nil {
				select {
				case s.in <- resp:
				case <-ctx.Done():
				}
			}
		}
	}()
	return s
}

func (s *stream) String() string {
	if s.isEtcd {
		return "etcd"
	}
	return "Sett"
}

// send ignores errors, because next reports the end of the stream with its cause.
func (s *stream) send(req *pb.WatchRequest) { _ = s.client.Send(req) }

// next handles and returns the next response. It returns nil if wake fires first.
func (s *stream) next(what string, wake <-chan time.Time) *pb.WatchResponse {
	select {
	case resp, open := <-s.in:
		if !open {
			s.t.Fatalf("%s ended a stream of watches before %s: %v", s, what, s.err)
		}
		s.handle(resp)
		return resp
	case <-wake:
		return nil
	}
}

// await handles responses until done reports true for one, and returns it.
func (s *stream) await(what string, done func(*pb.WatchResponse) bool) *pb.WatchResponse {
	for timeout := time.After(patience); ; {
		resp := s.next(what, timeout)
		if resp == nil {
			s.t.Fatalf("%s did not send %s", s, what)
		}
		if done(resp) {
			return resp
		}
	}
}

// handle adds a response to its feed. It checks the order of Sett's events against earlier events and marks.
func (s *stream) handle(resp *pb.WatchResponse) {
	f := s.feeds[resp.WatchId]
	switch {
	case resp.Created:
	case resp.WatchId == allWatches:
		s.mark = resp.Header.Revision
		for _, f := range s.feeds {
			f.seen = max(f.seen, s.mark)
		}
	case f == nil:
		if !s.isEtcd { // etcd's marks may follow a cancellation
			s.t.Fatalf("Sett sent a response for no watch: %s", show(resp))
		}
	case resp.Canceled:
		delete(s.feeds, f.id)
	case resp.Fragment:
		f.fragments = append(f.fragments, resp.Events...)
	case len(resp.Events) == 0:
		f.seen = max(f.seen, resp.Header.Revision)
	default:
		events := append(f.fragments, resp.Events...)
		if rev := events[0].Kv.ModRevision; rev <= f.seen && !s.isEtcd {
			s.t.Fatalf("Sett sent an event of revision %d after an event or a mark of revision %d", rev, f.seen)
		}
		f.events, f.fragments, f.seen = append(f.events, events...), nil, events[len(events)-1].Kv.ModRevision
	}
}

// create asks for a watch whose responses go to f, and returns the first response.
func (s *stream) create(req *pb.WatchCreateRequest, f *feed) *pb.WatchResponse {
	s.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: req}})
	resp := s.await("a response to "+show(req), (*pb.WatchResponse).GetCreated)
	if !resp.Canceled {
		f.id, s.feeds[resp.WatchId] = resp.WatchId, f
	}
	return resp
}

// cancel ends the watch of f, and returns the response.
func (s *stream) cancel(f *feed) *pb.WatchResponse {
	req := &pb.WatchCancelRequest{WatchId: f.id}
	s.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: req}})
	return s.awaitCancellation(f)
}

func (s *stream) awaitCancellation(f *feed) *pb.WatchResponse {
	return s.await("a cancellation", func(resp *pb.WatchResponse) bool { return resp.Canceled && resp.WatchId == f.id })
}

// awaitMark requests a progress mark, and waits for one of revision rev. Sett gets only one request; see progressWaits.
func (s *stream) awaitMark(rev int64) {
	const what = "a progress mark"
	req := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}
	s.mark = 0
	s.send(req)
	if !s.isEtcd {
		s.await(what, func(*pb.WatchResponse) bool { return s.mark != 0 })
	}
	for end := time.Now().Add(patience); s.isEtcd && s.mark < rev && time.Now().Before(end); {
		if s.next(what, time.After(30*time.Millisecond)) == nil {
			s.send(req)
		}
	}
	if s.mark != rev {
		s.t.Fatalf("%s sent a progress mark of revision %d, want %d", s, s.mark, rev)
	}
}
