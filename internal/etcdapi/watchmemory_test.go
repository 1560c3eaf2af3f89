package etcdapi

import (
	"context"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/settkv/sett/internal/gate"
	"github.com/settkv/sett/kv"
)

// bigDelete is a revision that deletes so many values of 1 MiB. It comes in parts of one event.
type bigDelete struct {
	kv.Watcher
	left  int
	value []byte
}

func (d *bigDelete) Next(context.Context) (kv.WatchBatch, error) {
	d.left--
	e := &kv.Event{Type: kv.EventDelete, Previous: &kv.Item{Value: d.value}}
	return kv.WatchBatch{Events: []*kv.Event{e}, Partial: d.left > 0}, nil
}

func TestRevisionIsAdmittedWithPreviousValuesAndEncodedCopies(t *testing.T) {
	const small, big = 384 << 20, 6 << 30
	for _, tt := range []struct {
		memory         int64
		values         int
		fragment, fits bool
	}{
		{small, 60, false, true}, {small, 70, false, false},
		{small, 120, true, true}, {small, 240, true, false},
		{big, 900, false, true},
	} {
		s := &Server{gate: gate.New(gate.Config{MemoryBytes: tt.memory})}
		w := &watch{
			WatchCreateRequest: &pb.WatchCreateRequest{PrevKv: true, Fragment: tt.fragment},
			Watcher:            &bigDelete{left: tt.values, value: make([]byte, 1<<20)},
			call:               call{Call: &gate.Call{Hold: s.gate.Budget.Hold("")}},
		}
		b, err := w.nextRevisions(t.Context(), s.revisionLimit())
		held := s.gate.Budget.ResponseBytes()
		if tt.fits && (err != nil || len(b.Events) != tt.values || held < int64(tt.values)<<20) ||
			!tt.fits && (err == nil || kv.AsError(err).Code != kv.CodeTooLarge) || held > tt.memory/3 {
			t.Errorf("%+v: %d events hold %d MiB: %v", tt, len(b.Events), held>>20, err)
		}
	}
}
