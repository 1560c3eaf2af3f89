package settsource_test

import (
	"testing"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

func TestFenceIsRaisedAtMostOnce(t *testing.T) {
	t.Parallel()
	a, ctx := start(t), t.Context()
	s := a.source(way(a.url))
	fence := func(standby string, n uint64) role.Fence {
		return role.Fence{Standby: standby, Number: n, Back: way(a.url)}
	}

	check.Must(t, s.Unfence(ctx, fence("b", 1)))
	wantErr(t, "a fence after its abort", errOf(s.Fence(ctx, fence("b", 1))), role.ErrUnfenced)
	wantErr(t, "a wrong way back", errOf(s.CheckFence(ctx, fence("b", 2))), kv.ErrConflict)
	final := a.put("k", "v")
	for range 2 {
		if rev := must(s.Fence(ctx, fence("b", 2)))(t); rev != final {
			t.Fatalf("fenced at %d, want %d", rev, final)
		}
	}
	wantErr(t, "a second standby", errOf(s.Fence(ctx, fence("c", 2))), kv.ErrConflict)
	wantErr(t, "a second standby retires", s.Retire(ctx, fence("c", 2), final), role.ErrUnfenced)
	check.Must(t, s.Unfence(ctx, fence("b", 1)), s.Unfence(ctx, fence("c", 2)))
	a.rejectsWrites()
	check.Must(t, s.Unfence(ctx, fence("b", 2)), s.Unfence(ctx, fence("b", 2)))
	for _, late := range []role.Fence{fence("b", 1), fence("b", 2), fence("c", 2)} {
		wantErr(t, "a late fence", errOf(s.Fence(ctx, late)), role.ErrUnfenced)
		wantErr(t, "a late retirement", s.Retire(ctx, late, final), role.ErrUnfenced)
	}

	final = a.put("k", "v")
	must(s.Fence(ctx, fence("b", 3)))(t)
	wantErr(t, "a retirement before the drain", s.Retire(ctx, fence("b", 3), final-1), kv.ErrConflict)
	check.Must(t, s.Retire(ctx, fence("b", 3), final), s.Retire(ctx, fence("b", 3), final))
	wantErr(t, "an abort after the retirement", s.Unfence(ctx, fence("b", 3)), role.ErrRetired)
	wantErr(t, "a fence at a standby", errOf(s.Fence(ctx, fence("c", 3))), kv.ErrConflict)
	a.rejectsWrites()
	if head := must(s.Head(ctx))(t); head.Revision != final {
		t.Errorf("as a standby, it serves %+v", head)
	}

	await(t, func() error { return a.node.Replica().StandbyStore().Force(ctx, a.record().Version) })
	wantErr(t, "a retirement after a forced promotion", s.Retire(ctx, fence("b", 3), final), role.ErrUnfenced)
	wantErr(t, "a fence after a forced promotion", errOf(s.Fence(ctx, fence("b", 3))), role.ErrUnfenced)
}
