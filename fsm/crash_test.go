package fsm

import (
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/results"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/crash"
	"github.com/settkv/sett/test/long"
)

// crash kills the machine and starts it. It must have its revision again before Raft delivers anything.
func (m *machine) crash() {
	m.t.Helper()
	before := m.Info().Revision
	m.kill()
	m.openWith(m.stored(m.log))
	if after := m.Info().Revision; after < before {
		m.t.Fatalf("a crash took revision %d back to %d", before, after)
	}
	m.redeliver()
}

func (m *machine) stored(entries []Log) storedLog {
	m.t.Helper()
	log, err := storeLog(entries)
	if err != nil {
		m.t.Fatal(err)
	}
	return log
}

// kill closes the machine, and gives it a copy of its directory in the state that a killed process leaves.
func (m *machine) kill() {
	m.t.Helper()
	dir := filepath.Join(m.t.TempDir(), "state")
	if err := crash.Copy(m.dir, dir); err != nil {
		m.t.Fatal(err)
	}
	if err := m.store.Close(); err != nil {
		m.t.Fatal(err)
	}
	m.dir = dir
}

// A node that crashed between two commands of an entry must equal the others after it has received the log again.
func TestCrashAtAnyCommand(t *testing.T) {
	t.Parallel()
	first := long.Seed(t)
	for seed := first; seed < first+long.Size[uint64](3, 30); seed++ {
		rng := rand.New(rand.NewPCG(seed, 77))
		a, b := newMachine(t), newMachine(t)
		if seed%2 == 0 { // without a write-ahead log
			a.apply(EncodeLevel(Level))
			b.apply(EncodeLevel(Level))
		}
		clock := uint64(1000)
		var logs []Log
		for len(logs) < 40 {
			stamp := clock
			var cmds [][]byte
			for range 1 + rng.IntN(6) {
				clock += rng.Uint64N(900)
				if rng.IntN(20) == 0 {
					clock += results.Keep / 2
				}
				switch rng.IntN(10) {
				case 0:
					cmds = append(cmds, EncodeLead(codec.TimeOf(clock)))
				case 1:
					cmds = append(cmds, EncodeExpire(1+rng.IntN(3)))
				case 2:
					cmds = append(cmds, EncodeCompact(kv.Revision(rng.IntN(100))))
				case 3:
					cmds = append(cmds, command.EncodePin(kv.Revision(rng.IntN(80)), time.Duration(rng.IntN(5))*time.Second))
				default:
					tx := kv.Txn{Then: randomOps(rng)}
					if rng.IntN(2) == 0 {
						tx.Once.Key = strconv.Itoa(rng.IntN(9))
					}
					cmd, err := encodeTxn(tx, stamp)
					if err != nil {
						t.Fatal(err)
					}
					cmds = append(cmds, cmd)
				}
			}
			logs = append(logs, a.entry(stamp, cmds...))
		}
		a.ApplyBatch(logs)
		b.log, b.index = a.log, a.index
		at := rng.IntN(len(logs))
		en, err := command.DecodeEntry(logs[at].Data)
		if err != nil {
			t.Fatal(err)
		}
		b.batch, b.step, b.group = 1<<rng.IntN(12), 1<<rng.IntN(12), 1+rng.IntN(4)
		b.resize()
		cut := rng.IntN(len(en.Commands) + 1)
		// An unknown command stops the machine after cut commands, like a crash.
		torn := logs[at]
		torn.Data = command.EncodeBatch(en.Stamp, en.Origin, append(slices.Clone(en.Commands[:cut]), []byte{0xff}))
		b.cfg.OnFatal = func(error) {}
		b.ApplyBatch(append(slices.Clone(logs[:at]), torn))
		b.crash()
		a.snapshot()
		b.snapshot()
		if got, want := b.dump(), a.dump(); got != want {
			t.Fatalf("seed %d, entry %d command %d: %s", seed, at, cut, firstDifference(got, want))
		}
		b.checkDigest()
		_ = a.store.Close()
		_ = b.store.Close()
	}
}
