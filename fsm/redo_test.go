package fsm

import (
	"slices"
	"testing"

	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

func putCommand(t *testing.T, key string) []byte {
	t.Helper()
	cmd, err := encodeTxn(kv.Txn{Then: []kv.Op{put(key, "v")}}, 0)
	check.Must(t, err)
	return cmd
}

// Older versions, and programs without Raft, open the store without a replay of the log.
func TestKillKeepsCommitsThatNobodyWouldRedo(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		level, keys uint64
		onlyLog     bool
	}{{feature.Level3, 1, true}, {Level, 1, false}, {Level, 0, true}} {
		m := newMachine(t)
		m.cfg.OnlyLog = c.onlyLog
		m.apply(EncodeLevel(c.level))
		m.mustTxn(put("k", "v"))
		m.kill()
		m.open()
		if _, _, missing := m.Missing(); m.Info().Keys != c.keys || missing != (c.keys == 0) {
			t.Errorf("%+v: %d keys, missing entries: %v", c, m.Info().Keys, missing)
		}
	}
}

func TestRedoAppliesOnlyCommittedEntries(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.apply(EncodeLevel(Level))
	m.mustTxn(put("a", "v"))
	m.mustTxn(put("b", "v"))
	m.entry(0, putCommand(t, "uncommitted"))
	other := slices.Clone(m.log)
	other[3].Term++
	for _, c := range []struct {
		name string
		log  []Log
		keys uint64
	}{{"another leader's log", other, 0}, {"a short log", m.log[:3], 1}, {"the whole log", m.log, 2}} {
		m.kill()
		m.openWith(m.stored(c.log))
		if _, _, missing := m.Missing(); m.Info().Keys != c.keys || missing != (c.keys < 2) {
			t.Fatalf("%s: %d keys, want %d; missing entries: %v", c.name, m.Info().Keys, c.keys, missing)
		}
	}
}

// The chunks of one command are in the label, before the data, and after it.
func TestRedoFindsEarlierChunks(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.apply(EncodeLevel(Level))
	chunk := func(seq int, part []byte) {
		m.index++
		m.log = append(m.log, Log{Index: m.index, Term: 1, Data: m.Chunk(1, seq, seq == 2, part)})
		m.ApplyBatch(m.log[len(m.log)-1:])
	}
	cmd := putCommand(t, "chunked")
	chunk(0, cmd[:2])
	m.snapshot()
	chunk(1, cmd[2:4])
	m.mustTxn(put("in a table", "v"))
	check.Must(t, m.store.Engine().Sync())
	chunk(2, cmd[4:])
	want := m.Digest()
	m.crash()
	if m.Info().Keys != 2 || m.Digest() != want {
		t.Errorf("%d keys with digest %+v, want 2 with %+v", m.Info().Keys, m.Digest(), want)
	}
}
