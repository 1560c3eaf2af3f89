package etcdsource

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore/etcd"
)

// Follow implements [role.Source]. If its member fails, the next call uses the next endpoint. It holds one fragment of
// a response, one revision, and the windows of its streams in memory.
func (s *Source) Follow(ctx context.Context, after kv.Revision, do func(role.Revision) error) error {
	var ended error
	err := s.client.Do(ctx, func(conn *etcd.Conn) error {
		if ended != nil {
			return nil //nolint:nilerr // Do has moved on to this endpoint, and the caller gets ended
		}
		newest, err := etcd.Newest(ctx, conn)
		if err != nil {
			return err
		}
		if newest < after {
			return fmt.Errorf("etcd went back in time: it is at revision %d, and the standby at %d", newest, after)
		}
		w := watch{conn: conn, patience: s.patience, folder: folder{done: after, do: do}}
		w.stretches = int(s.stretches.Swap(0))
		ended = w.run(ctx, newest)
		// etcd may limit the streams of a connection. A request beyond the limit waits, as if etcd were silent.
		if w.streams > 0 && status.Code(ended) == codes.DeadlineExceeded {
			s.stretches.Store(int64(max(w.streams/2, 1)))
			ended = fmt.Errorf("%w, or raise its --max-concurrent-streams", ended)
		}
		return ended
	})
	return cmp.Or(ended, err)
}

// watch follows one member.
type watch struct {
	conn     *etcd.Conn
	patience patience
	folder   folder
	// stretches, if not 0, replaces maxStretches. streams counts the open streams of a catch-up.
	stretches, streams int
	// awaited is the next revision while the watch waits for a response, and otherwise nil. Each wait has a new pointer.
	awaited atomic.Pointer[kv.Revision]
	// broken is set when the first connection has ended. gRPC connects again, but etcd may have been restored by then.
	broken atomic.Bool
}

var errEnded = errors.New("etcd has ended the watch")

func (w *watch) run(ctx context.Context, newest kv.Revision) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idle, err := pb.NewWatchClient(w.conn).Watch(ctx)
	if err != nil {
		return err
	}
	var guards sync.WaitGroup
	guards.Go(func() {
		_, _ = idle.Recv() // it has no watch, so this returns when the connection ends
		w.broken.Store(true)
	})
	guards.Go(func() { cancel(w.guard(ctx)) })
	cancel(w.receive(ctx, newest))
	guards.Wait()
	return context.Cause(ctx)
}

// open watches the revisions after the given one on a new stream.
func (w *watch) open(ctx context.Context, after kv.Revision) (pb.Watch_WatchClient, error) {
	w.awaited.Store(new(w.folder.done + 1))
	stream, err := pb.NewWatchClient(w.conn).Watch(ctx)
	if err != nil {
		return nil, err
	}
	if w.broken.Load() {
		return nil, w.conn.Blame(errors.New("the connection has ended"))
	}
	// Older releases of etcd serve the compacted revision without its deletes. So the watch begins one revision early.
	all := []byte(etcd.AllKeys)
	create := &pb.WatchCreateRequest{Key: all, RangeEnd: all, StartRevision: int64(max(after, 1)), Fragment: true}
	// Recv returns the cause of a failure.
	_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	return stream, nil
}

// next passes on the next response with events, in all its fragments. It returns the member's revision at that time.
// It calls arrived before it passes on a fragment.
func (w *watch) next(ctx context.Context, stream pb.Watch_WatchClient, arrived func()) (kv.Revision, error) {
	for continued := false; ; {
		w.awaited.Store(new(w.folder.done + 1))
		res, err := stream.Recv()
		w.awaited.Store(nil)
		switch {
		case res.GetCompactRevision() != 0:
			return 0, compacted(w.folder.done + 1)
		case errors.Is(err, io.EOF) || res.GetCanceled():
			return 0, fmt.Errorf("%w at %s: %s", errEnded, w.conn.Endpoint, cmp.Or(res.GetCancelReason(), "it stops"))
		case err != nil:
			return 0, err
		case len(res.Events) == 0:
			continue
		}
		arrived()
		newest := res.GetHeader().GetRevision()
		if first := res.Events[0].GetKv().GetModRevision(); !continued && first < newest {
			if err := w.checkWhole(ctx, kv.Revision(first)); err != nil {
				return 0, err
			}
		}
		if err := w.folder.take(res); err != nil || !res.Fragment {
			return kv.Revision(newest), err
		}
		continued = true
	}
}

// checkWhole fails if rev, with which a response from etcd's history begins, is the compacted revision. A watch that
// catches up reads the history in parts, and a compaction between two of them can remove the deletes of rev.
func (w *watch) checkWhole(ctx context.Context, rev kv.Revision) error {
	if rev <= w.folder.done {
		return nil
	}
	if _, err := peek(ctx, w.conn, rev-1); !errors.Is(err, rpctypes.ErrGRPCCompacted) {
		return err
	}
	if _, err := peek(ctx, w.conn, rev); !errors.Is(err, rpctypes.ErrGRPCCompacted) {
		return cmp.Or(err, compacted(rev))
	}
	return nil // the compaction came after the response, or etcd would have ended the watch
}

// peek reads the revision rev of one member, which does not ask its leader. The revision 0 is its newest one.
func peek(ctx context.Context, conn *etcd.Conn, rev kv.Revision) (*pb.ResponseHeader, error) {
	res, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{
		Key: []byte(etcd.AllKeys), Revision: int64(rev), CountOnly: true, Serializable: true,
	})
	return res.GetHeader(), err
}

// guard returns an error when the watch is silent because its member is, or although that has newer revisions.
func (w *watch) guard(ctx context.Context) error {
	var last *kv.Revision
	var overdue time.Duration
	for wait.For(ctx, w.patience.idle) {
		if awaited := w.awaited.Load(); awaited == nil || awaited != last {
			last, overdue = awaited, 0
			continue
		}
		newest, err := etcd.Newest(ctx, w.conn)
		if err != nil {
			return err
		}
		if newest >= *last {
			overdue += w.patience.idle
		}
		if overdue > w.patience.scan {
			return w.conn.Blame(status.Errorf(codes.DeadlineExceeded, "its watch does not send revision %d", *last))
		}
	}
	return ctx.Err()
}
