package etcdsource

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore/etcd"
)

// etcd serves watches that lag in passes. Each pass reads the whole backlog while writes wait, but gives a watch only
// 1000 revisions. A single watch would never catch up with a busy etcd. So many watches share a pass, each for its own
// stretch of the backlog. Each has its own stream, so that etcd keeps what the standby is not yet ready to read.
const (
	// stretch is the number of new revisions in a response, because a watch begins one revision early.
	stretch      = 999
	maxStretches = 32
	// minBacklog is the number of revisions from which a watch is replaced by several.
	minBacklog = 2 * stretch
	// sendTime lets etcd begin all responses of a pass, because it sends that of a canceled watch without fragments. Its
	// next pass comes after twice that time, or later.
	sendTime = 50 * time.Millisecond
)

// receive returns only with an error. newest is the member's revision.
func (w *watch) receive(ctx context.Context, newest kv.Revision) error {
	for {
		read := w.keepUp
		if newest >= w.folder.done+minBacklog {
			n := min(int((newest-w.folder.done)/stretch), cmp.Or(w.stretches, maxStretches))
			read = func(ctx context.Context) error { return w.catchUp(ctx, n) }
		}
		streams, closeStreams := context.WithCancel(ctx)
		err := read(streams)
		closeStreams()
		if err != nil {
			return err
		}
		w.streams = 0
		newest, err = etcd.Newest(ctx, w.conn)
		if err != nil {
			return err
		}
	}
}

// keepUp reads one watch until it lags by minBacklog.
func (w *watch) keepUp(ctx context.Context) error {
	stream, err := w.open(ctx, w.folder.done)
	for newest := w.folder.done; err == nil && newest < w.folder.done+minBacklog; {
		newest, err = w.next(ctx, stream, func() {})
	}
	return err
}

// catchUp reads up to n stretches, and at least one response.
func (w *watch) catchUp(ctx context.Context, n int) (err error) {
	first, streams := w.folder.done, make([]pb.Watch_WatchClient, n)
	begin := func(i int) kv.Revision { return first + kv.Revision(i*stretch) }
	for i := n - 1; i >= 0; i-- { // so that the pass for the first one finds all others
		streams[i], err = w.open(ctx, begin(i))
		if err != nil {
			return err
		}
		w.streams++
	}
	// The standby may take long for the first response. Meanwhile etcd would keep the whole backlog for each watch.
	endSoon := sync.OnceFunc(func() { time.AfterFunc(sendTime, func() { endWatches(streams) }) })
	if _, err := w.next(ctx, streams[0], endSoon); err != nil {
		return err
	}
	for i := 1; i < n && err == nil && begin(i) <= w.folder.done; i++ {
		_, err = w.next(ctx, streams[i], func() {})
	}
	if errors.Is(err, errEnded) && len(w.folder.changes) == 0 { // that watch has missed the pass
		return nil
	}
	return err
}

// endWatches spares etcd further passes. The responses of the last one still arrive. The streams may be closed.
func endWatches(streams []pb.Watch_WatchClient) {
	end := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{}}}
	for _, stream := range streams {
		_ = stream.Send(end) // Recv returns the cause of a failure
	}
}
