package replica

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/fsm"
	format "github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// fakeDisk is a disk that is full if a test says so.
type fakeDisk struct{ full, scarce atomic.Bool }

func (d *fakeDisk) Full() bool { return d.full.Load() || d.scarce.Load() }
func (d *fakeDisk) Room() int64 {
	if d.scarce.Load() {
		return -1
	}
	return 1 << 20
}
func (d *fakeDisk) Status() kv.DiskStatus  { return kv.DiskStatus{} }
func (d *fakeDisk) Stats() kv.StorageStats { return kv.StorageStats{} }

// TestDeletesAreAllowedOnAFullDisk: a full cluster must accept every kind of delete.
func TestDeletesAreAllowedOnAFullDisk(t *testing.T) {
	free := []kv.Op{
		{Kind: kv.OpDelete, Key: "a"}, {Kind: kv.OpDeleteRange, Limit: 100}, {Kind: kv.OpDeleteRange, Limit: 10},
		{Kind: kv.OpGet, Key: "a"}, {Kind: kv.OpRange, Limit: 1},
	}
	full := &fakeDisk{}
	full.full.Store(true)
	a, b := newAdmitter(1<<20), newAdmitter(1<<20)
	a.cfg.Disk = full
	b.disks.quorumFull.Store(true)
	for _, r := range []*Replica{a, b} {
		check := func(txn kv.Txn) error {
			_, err := r.admit(t.Context(), command{txn: txn})
			return err
		}
		if err := check(kv.Txn{Then: free, Else: free}); err != nil {
			t.Errorf("deletes and reads are rejected on a full disk: %v", err)
		}
		for _, kind := range []kv.OpKind{kv.OpPut, kv.OpIncr, kv.OpAppend, kv.OpTouch} {
			op := []kv.Op{{Kind: kind, Key: "a"}}
			for _, txn := range []kv.Txn{{Then: op}, {Else: op}, {Then: free, Else: op}, {Then: slices.Concat(free, op)}} {
				if err := check(txn); !errors.Is(err, kv.ErrDiskFull) || kv.AsError(err).Outcome != kv.OutcomeNotApplied {
					t.Errorf("%s is accepted on a full disk: %v", kind, err)
				}
			}
		}
		if err := check(kv.Txn{}); err != nil { // a command that is not a transaction, such as a change of the settings
			t.Errorf("a command that is not a transaction: %v", err)
		}
	}
}

// TestDeletesWaitForSpace: deletes wait while the disk has no space for them, unless this node no longer leads.
func TestDeletesWaitForSpace(t *testing.T) {
	remove := kv.Txn{Then: []kv.Op{{Kind: kv.OpDelete, Key: "a"}}}
	for _, c := range []struct {
		name string
		then func(*fakeDisk, *fakeLeadership)
		took time.Duration
		err  *kv.Error
	}{
		{"until there is space", func(d *fakeDisk, _ *fakeLeadership) { d.scarce.Store(false) }, 3 * time.Second, nil},
		{"until another node leads", func(_ *fakeDisk, f *fakeLeadership) { f.lead("n2") }, 3 * time.Second, nil},
		{"until the request ends", func(*fakeDisk, *fakeLeadership) {}, 10 * time.Second, kv.ErrOverloaded},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, f, _ := newAsker("n1")
				disk := &fakeDisk{}
				disk.scarce.Store(true)
				r.cfg.Disk, r.disks.own = disk, disk.Room
				r.costs = &fakeCosts{}
				time.AfterFunc(3*time.Second-time.Millisecond, func() { c.then(disk, f) })
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				start := time.Now()
				_, err := r.admit(ctx, command{txn: remove})
				if time.Since(start) != c.took || c.err == nil && err != nil || c.err != nil && !errors.Is(err, c.err) {
					t.Errorf("%v after %v", err, time.Since(start))
				}
			})
		})
	}
}

// TestRequestsOfNodesAreChecked sends requests that a node must reject. This replica has no consensus layer, so
// accepting one would panic.
func TestRequestsOfNodesAreChecked(t *testing.T) {
	r, _, _ := newAsker("n1")
	tx := kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: "a", Value: []byte("v")}}}
	put, err := format.EncodeTxn(tx, 0, request.Author{})
	if err != nil {
		t.Fatal(err)
	}
	command := func(b []byte) []byte { return append([]byte{askCommand, 0}, b...) }
	for name, b := range map[string][]byte{
		"nothing":                  {},
		"an unknown kind":          {99, 1, 2, 3},
		"no command":               command(nil),
		"an unknown command":       command([]byte{0xff}),
		"a part of a command":      command(put[:len(put)-1]),
		"more than a command":      command(append(slices.Clone(put), 0)),
		"expiry":                   command(fsm.EncodeExpire(1)),
		"a feature level":          command(fsm.EncodeLevel(1 << 20)),
		"a clock":                  command(fsm.EncodeLead(time.Now().Add(time.Hour))),
		"a member":                 command(fsm.EncodeMember(roster.MemberRecord{ServerID: "s", Removed: true})),
		"an identity":              command(fsm.EncodeInit("c-2", "other", kv.ClusterSettings{})),
		"a change that is no JSON": {askMembers, 0, '{'},
	} {
		a, err := r.serveRequest(t.Context(), b)
		if e := kv.AsError(err); err == nil || e.Code != kv.CodeInvalidArgument || e.Outcome != kv.OutcomeNotApplied || a.Result != nil {
			t.Errorf("%s: %+v, %v", name, a, err)
		}
	}
	_, err = r.changeMembers(t.Context(), fsm.PermitAlways, MemberChange{Force: true})
	if !errors.Is(err, kv.ErrInvalidArgument) {
		t.Errorf("an empty change: %v", err)
	}
}
