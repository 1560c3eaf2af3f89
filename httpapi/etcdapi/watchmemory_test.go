package etcdapi

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// bigDelete is a revision that deletes so many values of 1 MiB. It comes in parts of one event.
type bigDelete struct {
	replica.Dozer
	left  int
	value []byte
	hold  *budget.Hold
}

func watchOfBigDelete(ctx context.Context, s *Server, values int) *watch {
	c := &gate.Call{Hold: s.gate.Budget.Hold("")}
	c.Hold.Stream(ctx)
	return &watch{
		previous: true, call: call{Call: c},
		Dozer: &bigDelete{left: values, value: make([]byte, 1<<20), hold: &c.Hold},
	}
}

func (d *bigDelete) Next(context.Context) (kv.WatchBatch, error) {
	if err := d.hold.Next(budget.Value{Bytes: int64(len(d.value))}); err != nil {
		return kv.WatchBatch{}, err
	}
	d.left--
	e := &kv.Event{Type: kv.EventDelete, Revision: 7, Previous: &kv.Item{Value: d.value}}
	return kv.WatchBatch{Events: []*kv.Event{e}, Partial: d.left > 0}, nil
}

func TestRevisionIsAdmittedWithPreviousValues(t *testing.T) {
	const small, big = 384 << 20, 6 << 30
	for _, tt := range []struct {
		memory int64
		values int
		fits   bool
	}{{small, 120, true}, {small, 240, false}, {big, 1800, true}} {
		s := &Server{gate: gate.New(gate.Config{MemoryBytes: tt.memory})}
		w := watchOfBigDelete(t.Context(), s, tt.values)
		b, err := w.nextRevisions(t.Context(), s.gate.MaxResponseBytes())
		held := s.gate.Budget.ResponseBytes()
		if tt.fits && (err != nil || len(b.Events) != tt.values || held < int64(tt.values)<<20) ||
			!tt.fits && (err == nil || kv.AsError(err).Code != kv.CodeTooLarge) || held > tt.memory*2/5 {
			t.Errorf("%+v: %d events hold %d MiB: %v", tt, len(b.Events), held>>20, err)
		}
	}
}

// etcd's Go client closes the channel of a canceled watch without an error, unless the response has a compact revision.
func TestTooBigRevisionCancelsTheWatchAsCompacted(t *testing.T) {
	s := &Server{gate: gate.New(gate.Config{}), cfg: rigConfig(&senderRig{})}
	_, err := watchOfBigDelete(t.Context(), s, 9).nextRevisions(t.Context(), 4<<20)
	resp := (&watchStream{watchSender: &watchSender{s: s}}).cancellation(1, err)
	if !resp.GetCanceled() || resp.GetCompactRevision() != 8 || !strings.Contains(resp.GetCancelReason(), "4 MiB") {
		t.Errorf("the response is %v", resp)
	}
}

// Each client takes 5 s to receive the revision, so the last watch waits longer than any other response would.
func TestWatchesOfABigRevisionTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const values = 40
		s := &Server{gate: gate.New(gate.Config{MemoryBytes: 384 << 20})}
		var all sync.WaitGroup
		for range 30 {
			all.Go(func() {
				w := watchOfBigDelete(t.Context(), s, values)
				defer w.call.Hold.Release()
				b, err := w.nextRevisions(t.Context(), s.gate.MaxResponseBytes())
				if held := s.gate.Budget.ResponseBytes(); err != nil || len(b.Events) != values || held > 140<<20 {
					t.Errorf("%d events, and all watches hold %d MiB: %v", len(b.Events), held>>20, err)
				}
				wait.For(t.Context(), 5*time.Second)
			})
		}
		all.Wait()
	})
}
