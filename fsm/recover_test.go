package fsm

import (
	"errors"
	"testing"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

func TestRecoverKeepsDataAndSettings(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.apply(EncodeInit("old", "sett", kv.ClusterSettings{MaxValueBytes: 100}))
	m.apply(EncodeMember(roster.MemberRecord{ServerID: "s-1", ID: "n1"}))
	m.mustTxn(put("k", "v"))
	want := m.Info()
	m.apply(EncodeRecover("new"))
	for _, when := range []string{"applied", "restarted"} {
		got := m.Info()
		want.ClusterID, want.Applied = "new", got.Applied
		want.Revision, want.Oldest, want.Floor = got.Revision, got.Oldest, got.Oldest // see TestRecoverSkipsLostRevisions
		if got != want {
			t.Errorf("%s: %+v, want %+v", when, got, want)
		}
		if r := m.Records(); len(r) != 0 {
			t.Errorf("%s: members of the old cluster are left: %v", when, r)
		}
		m.restart()
	}
}

// The cluster is lost before its first command was applied. The first leader then sends the settings with the new id.
func TestRecoverBeforeInit(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.apply(EncodeRecover("new"))
	m.apply(EncodeInit("new", "sett", kv.ClusterSettings{MaxValueBytes: 100}))
	if i := m.Info(); i.ClusterID != "new" || i.Settings.MaxValueBytes != 100 {
		t.Errorf("%+v", i)
	}
}

// Lost nodes may have given the next revisions to changes that clients saw. No later change may have one of them, and no
// history may seem to continue there.
func TestRecoverSkipsLostRevisions(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	t.Cleanup(func() { m.FSM.Close() })
	m.apply(EncodeInit("old", "sett", kv.ClusterSettings{}))
	m.mustTxn(put("k", "v"), put("old", "v"))
	last := m.mustTxn(put("k", "w")).Revision
	m.apply(command.EncodePin(last, 0))
	// One delivery has the recovery and changes around it.
	txn := func(ops ...kv.Op) []byte {
		cmd, err := encodeTxn(kv.Txn{Then: ops}, 0)
		if err != nil {
			t.Fatal(err)
		}
		return cmd
	}
	m.apply(txn(put("k", "x")), EncodeRecover("new"), txn(put("k", "y")))
	const lost = 1_000_000 // changes that this node never got
	if r := m.Info().Revision; r < last+lost {
		t.Fatalf("revision %d after %d is one that a lost node may have used", r, last)
	}
	for _, when := range []string{"applied", "restarted", "trimmed"} {
		i := m.Info()
		var e *kv.Error
		if _, err := m.Watch(kv.Watch{From: last + lost}); !errors.As(err, &e) || e.Code != kv.CodeCompacted || e.OldestRevision != i.Revision-1 {
			t.Errorf("%s: a watch that has seen a lost change continues: %v", when, err)
		}
		if _, err := m.Backup(kv.BackupQuery{Since: last + lost}, "n"); !errors.As(err, &e) || e.Code != kv.CodeCompacted {
			t.Errorf("%s: an increment on a backup of a lost change: %v", when, err)
		}
		for _, from := range []kv.Revision{i.Revision - 1, i.Revision} {
			v := follower{w: kv.Watch{From: from}}
			if err := v.take(t.Context(), m.FSM, i.Revision); err != nil || len(v.got) != 1 {
				t.Errorf("%s: a watch from %d got %q: %v", when, from, v.got, err)
			}
		}
		if len(m.Pins()) != 0 {
			t.Errorf("%s: there are pins on history that is gone", when)
		}
		if err := m.Scrub(t.Context()); err != nil {
			t.Errorf("%s: %v", when, err)
		}
		if _, err := m.Retained(1<<40, 0); err != nil {
			t.Errorf("%s: %v", when, err)
		}
		m.checkDigest()
		if when == "applied" {
			m.restart()
		} else if _, err := m.Trim(t.Context()); err != nil {
			t.Error(err)
		}
	}
}
