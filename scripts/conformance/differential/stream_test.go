package differential

import (
	"context"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"

	"github.com/settkv/sett/scripts/conformance/rig"
)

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
