package differential

import (
	"cmp"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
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
