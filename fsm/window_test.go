package fsm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

func TestUndoWindowOutlastsTheCompactionOfEtcd(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.apply(EncodeLevel(Level), EncodeSettings(kv.SettingsChange{UndoWindow: new(time.Hour)}))
	history := map[kv.Revision]uint64{}
	for range 10 {
		rev := m.mustTxn(put("k", strings.Repeat("v", 1000))).Revision
		history[rev] = m.Info().HistoryBytes
	}
	hides := func(want uint64) {
		t.Helper()
		if _, err := m.Trim(t.Context()); err != nil || m.Info().UndoBytes != want {
			t.Errorf("%d bytes are hidden, want %d: %v", m.Info().UndoBytes, want, err)
		}
	}
	behind, err := m.Watch(kv.Watch{From: 2, Unpinned: true})
	if err != nil {
		t.Fatal(err)
	}
	m.apply(EncodeCompactOnce(6))
	if _, err := behind.Next(t.Context()); kv.AsError(err).OldestRevision != 6 {
		t.Errorf("a watch of etcd that is behind: %v", err)
	}
	behind.Close()
	m.Close()
	hides(history[6])
	m.apply(EncodeCompactOnce(9))
	hides(history[9])
	m.restart()
	hides(history[9])
	if _, err := m.List(kv.Scan{}, 8); !errors.Is(err, kv.ErrCompacted) {
		t.Errorf("a list of etcd: %v", err)
	}
	if _, _, err := m.Get("k", 2); err != nil {
		t.Errorf("a read within the window: %v", err)
	}
	// The block that crosses the budget stays.
	for budget, want := range map[uint64]kv.Revision{3*(1001+windowRevisionBytes) - 1: 8, 3 * (1001 + windowRevisionBytes): 7, 1 << 20: 1} {
		if got, err := m.UndoFrom(0, budget); err != nil || got != want {
			t.Errorf("a window of %d bytes begins at %d, want %d: %v", budget, got, want, err)
		}
	}
	m.apply(EncodeCompact(5))
	hides(history[9] - history[4])
	if _, err := m.PlanUndo(kv.Undo{Selection: kv.Selection{From: 5}}, PermitAlways, anyKey); !errors.Is(err, kv.ErrCompacted) {
		t.Errorf("an undo of erased history: %v", err)
	}
	m.apply(EncodeCompact(11))
	hides(0)
}

// The feature level rises within the block, so it has revisions of both kinds.
func TestSignaturesAreGolden(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	by := func(name string, cause kv.Cause) []byte {
		return EncodeBy(request.Author{Name: name, Cause: cause}, mustEncode(t, kv.Txn{Then: []kv.Op{put("k", "v")}}))
	}
	m.ApplyBatch([]Log{m.entry(500, by("", 0))})
	m.ApplyBatch([]Log{
		m.entry(1000, by("", 0), EncodeLevel(feature.Level3)),
		m.entry(1010, by("ann", 0), by("ann", 0), by("bob", kv.CauseUndo)), m.entry(1300, by("ann", 0)),
	})
	page, err := m.Changes(kv.ChangesQuery{Limit: 10}, anyKey, nil)
	var got []string
	for _, r := range slices.Backward(page.Revisions) {
		got = append(got, fmt.Sprintf("%d %t %s %v", codec.Millis(r.Time), r.Approximate, r.Author, r.Cause))
	}
	want := []string{"500 true  request", "1010 true  request", "1010 false ann request", "1010 false ann request", "1010 false bob undo", "1300 false ann request"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, want %q: %v", got, want, err)
	}
	if err := m.reading(func(im *mvcc.Image) error {
		key := im.State.Set.BlockKey(7, 0)
		block, _, err := im.Reader.Get(key)
		text, undescribed := mvcc.Describe(key, block)
		checkGolden(t, "signatures.golden", fmt.Appendf(nil, "%x\n%s\n", block, text))
		return errors.Join(err, undescribed)
	}); err != nil {
		t.Fatal(err)
	}
}
