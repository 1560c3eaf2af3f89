package etcdsource

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/settkv/sett/fsm/role"
)

// events returns a response at revision 10. Each event is "REVISION KEY VERSION", and the version 0 is a delete.
func events(list ...string) *pb.WatchResponse {
	res := &pb.WatchResponse{Header: &pb.ResponseHeader{ClusterId: 0xc1, Revision: 10}}
	for _, text := range list {
		e := &mvccpb.Event{Kv: &mvccpb.KeyValue{}}
		fmt.Sscan(text, &e.Kv.ModRevision, &e.Kv.Key, &e.Kv.Version)
		if e.Kv.Version == 0 {
			e.Type = mvccpb.Event_DELETE
		}
		res.Events = append(res.Events, e)
	}
	return res
}

func fragment(list ...string) *pb.WatchResponse {
	res := events(list...)
	res.Fragment = true
	return res
}

func TestFollowPassesOnlyWholeConsecutiveRevisions(t *testing.T) {
	t.Parallel()
	type responses = []*pb.WatchResponse
	for name, c := range map[string]struct {
		sent      responses
		compacted int64
		want      string
		gap       bool
	}{
		"fragments": {sent: responses{fragment("4 a 1", "5 b 1"), events("5 c 1", "6 b 0")}, want: "5: b1 c1;6: -b;"},
		"truncated": {sent: responses{fragment("5 a 1", "6 b 1")}, want: "5: a1;"},
		"folding": {
			sent: responses{events("5 a 1", "5 a 0", "6 b 2", "6 c 0", "6 b 0", "6 c 1")}, want: "5:;6: -b c1;",
		},
		"skipped":          {sent: responses{events("5 a 1", "7 a 2")}, want: "5: a1;", gap: true},
		"compacted":        {sent: responses{{Canceled: true, CompactRevision: 5}}, gap: true},
		"compacted before": {sent: responses{events("4 a 1", "5 a 2")}, compacted: 4, want: "5: a2;"},
		"compacted midway": {sent: responses{events("5 a 1"), events("6 a 2")}, compacted: 6, want: "5: a1;", gap: true},
	} {
		t.Run(name, func(t *testing.T) {
			e := newEtcd(t)
			e.compacted = c.compacted
			for _, res := range append(c.sent, &pb.WatchResponse{Canceled: true}) {
				e.responses <- res
			}
			var got string
			err := openAt(t, e.add(1).url).Follow(t.Context(), 4, func(r role.Revision) error {
				got += fmt.Sprint(r.Number, ":")
				for _, change := range r.Changes {
					if change.Deleted {
						got += " -" + change.Item.Key
					} else {
						got += fmt.Sprint(" ", change.Item.Key, change.Item.Version)
					}
				}
				got += ";"
				return nil
			})
			if start := <-e.starts; got != c.want || errors.Is(err, role.ErrGap) != c.gap || start != 4 {
				t.Errorf("got %q from revision %d and %v; want %q from 4, and a gap: %t", got, start, err, c.want, c.gap)
			}
		})
	}
}

func TestRevisionBeyondTheMemoryLimitIsAGap(t *testing.T) {
	t.Parallel()
	res := fragment("5 a 1")
	res.Events[0].Kv.Value = make([]byte, 1<<20)
	res.Events = slices.Repeat(res.Events, maxRevisionBytes>>20)
	if err := (&folder{done: 4}).take(res); !errors.Is(err, role.ErrGap) {
		t.Errorf("got %v", err)
	}
}

func TestFollowLeavesASilentMember(t *testing.T) {
	t.Parallel()
	e := newEtcd(t)
	s := openWith(t, patience{request: 200 * time.Millisecond, idle: time.Millisecond}, e.add(1).url, e.add(2).url)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	e.responses <- events("10 a 1")
	s.patience.scan = time.Hour
	err := s.Follow(ctx, 9, func(role.Revision) error {
		e.with(func() { e.silent = 1 })
		return nil
	})
	wantError(t, err, "check that etcd has a leader")
	for err != nil && ctx.Err() == nil {
		_, err = s.Head(ctx)
	}
	if err != nil {
		t.Errorf("the other member is not used: %v", err)
	}
}

func TestFollowEndsAWatchThatWithholdsRevisions(t *testing.T) {
	t.Parallel()
	s := openWith(t, patience{request: time.Minute, idle: time.Millisecond}, newEtcd(t).add(1).url)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	wantError(t, s.Follow(ctx, 9, nil), "does not send revision 10")
	wantError(t, s.Follow(ctx, 11, nil), "went back in time")
}
