package fsm

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

func TestRevisionKeysAreInitialisedOnce(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.apply(EncodeInit("c", "sett", kv.ClusterSettings{MaxKeyBytes: 100}), EncodeLevel(Level))
	for _, keys := range []uint64{300_000, 200_000} {
		m.apply(EncodeInit("other", "other", kv.ClusterSettings{MaxRevisionKeys: keys}))
	}
	m.restart()
	want := kv.ClusterSettings{MaxKeyBytes: 100, MaxRevisionKeys: 300_000}
	if i := m.Info(); i.Settings != want || i.ClusterID != "c" {
		t.Errorf("cluster %s has the settings %+v, want %+v", i.ClusterID, i.Settings, want)
	}
}

func TestRangeDeleteRemovesAsManyKeysAsTheSettingAllows(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const keys = kv.MaxTouchedKeys + 20_000
	m := newMachine(t)
	m.apply(EncodeInit("c", "sett", kv.ClusterSettings{}), EncodeLevel(Level))
	for i := range keys / 20_000 {
		m.putNumbered(fmt.Sprint("k", i, "/%06d"), 20_000)
	}
	all := kv.Txn{Then: []kv.Op{{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("k")}}}
	limit := func(n uint64) { m.apply(EncodeSettings(kv.SettingsChange{MaxRevisionKeys: &n})) }

	limit(keys - 1)
	_, err := m.txn(all)
	if !errors.Is(err, kv.ErrTooLarge) || !strings.Contains(err.Error(), "max_revision_keys") || m.Info().Keys != keys {
		t.Fatalf("one key too many: %v, and %d keys are left", err, m.Info().Keys)
	}
	limit(keys)
	count := kv.Op{Kind: kv.OpRange, Range: kv.PrefixRange("k"), Query: &kv.Query{CountOnly: true}}
	if _, err := m.txn(kv.Txn{Then: []kv.Op{put("x", "v"), count}}); !errors.Is(err, kv.ErrTooLarge) {
		t.Errorf("a write that reads all keys: %v", err)
	}
	if r, err := m.View(kv.Txn{Then: []kv.Op{count, count}}, 0, nil); err != nil || r.Ops[1].Count != keys {
		t.Errorf("a read of all keys, twice: %+v, %v", r, err)
	}
	limit(command.HeldShare * (keys + 1))
	if r, err := m.txn(kv.Txn{Then: []kv.Op{del("x"), count}}); err != nil || r.Ops[1].Count != keys {
		t.Errorf("a write that reads all keys, with a higher setting: %+v, %v", r, err)
	}
	most := kv.Op{Kind: kv.OpRange, Range: count.Range, Limit: keys - 1, KeysOnly: true, Query: &kv.Query{}}
	if _, err := m.txn(kv.Txn{Then: []kv.Op{del("x"), most}}); !errors.Is(err, kv.ErrTooLarge) {
		t.Errorf("a write whose limit the log can't hold: %v", err)
	}
	limit(keys)
	cost := mustCost(t, m, all, 0)
	limit(kv.MaxRevisionKeysFloor)
	if lower := mustCost(t, m, all, 0); cost.DiskBytes < lower.DiskBytes*keys/kv.MaxTouchedKeys*99/100 {
		t.Errorf("%d keys cost %+v, and %d keys %+v", keys, cost, kv.MaxTouchedKeys, lower)
	}
	limit(keys)
	before := m.Info().Revision
	if r, err := m.txn(all); err != nil || r.Ops[0].Deleted != keys || r.Revision != before+1 || m.Info().Keys != 0 {
		t.Fatalf("%+v, and %d keys are left: %v", r, m.Info().Keys, err)
	}
	m.checkDigest()
}

// BenchmarkDeleteRange deletes a million small keys in one revision.
func BenchmarkDeleteRange(b *testing.B) {
	const keys = 1_000_000
	m := newMachine(b)
	m.apply(EncodeInit("c", "sett", kv.ClusterSettings{MaxRevisionKeys: keys}), EncodeLevel(Level))
	for b.Loop() {
		b.StopTimer()
		for i := range keys / 5000 {
			m.putNumbered(fmt.Sprint("/junk/", i, "-%d"), 5000)
		}
		b.StartTimer()
		m.mustTxn(kv.Op{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("/junk/")})
	}
}

func TestWriteReturnsMoreThanOneValueOnceTheSettingIsSet(t *testing.T) {
	t.Parallel()
	const size = 100 << 10
	m := newMachine(t)
	m.apply(EncodeInit("c", "sett", kv.ClusterSettings{MaxValueBytes: size}), EncodeLevel(Level))
	m.mustTxn(put("a", strings.Repeat("v", size)), put("b", strings.Repeat("v", size)))
	all := kv.Txn{Then: []kv.Op{{Kind: kv.OpDeleteRange, Previous: true}}}
	if _, err := m.txn(all); !errors.Is(err, kv.ErrTooLarge) {
		t.Errorf("without the setting: %v", err)
	}
	m.apply(EncodeInit("c", "sett", kv.ClusterSettings{MaxRevisionKeys: kv.MaxRevisionKeysFloor}))
	if r, err := m.txn(all); err != nil || len(r.Ops[0].Items) != 2 {
		t.Errorf("with the setting: %v", err)
	}
}
