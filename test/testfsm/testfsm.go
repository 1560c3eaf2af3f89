// Package testfsm runs a state machine on a real data store, without Raft. The tests of the packages below fsm use it
// to get their data from the code that writes it in a node. The tests of fsm can't import it.
package testfsm

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot"
	"github.com/settkv/sett/test/check"
)

// origin identifies the process that has proposed all entries, and so receives all results.
const origin = 7

// Machine is a state machine with its log. A method without an error result ends the test after an error.
type Machine struct {
	*fsm.FSM
	T     testing.TB
	Dir   string
	Store *snapshot.Store
	// Index is the index of the last entry, and Term the term of the next one.
	Index, Term uint64
	// OnFatal receives the failures of the store and of the state machine. By default it panics.
	OnFatal func(error)

	log []fsm.Log
}

// New returns a machine that has applied its first configuration. It is closed when the test ends.
func New(t testing.TB) *Machine {
	t.Helper()
	m := &Machine{
		T: t, Dir: filepath.Join(t.TempDir(), "state"), Index: 1, Term: 1,
		OnFatal: func(err error) { panic(fmt.Sprint("fatal: ", err)) },
		log:     []fsm.Log{{Index: 1, Term: 1, Configuration: true, Data: Configuration()}},
	}
	m.open()
	t.Cleanup(func() { _ = m.Store.Close() })
	return m
}

// open opens the store, and delivers the log after the snapshot, as Raft does after a start.
func (m *Machine) open() {
	m.T.Helper()
	logger := slog.New(slog.DiscardHandler)
	fatal := func(err error) { m.OnFatal(err) }
	var err error
	m.Store, err = snapshot.OpenStore(snapshot.StoreConfig{
		Dir: m.Dir, Engine: engine.Config{MinFreeBytes: 1 << 20}, Logger: logger, OnFatal: fatal,
	})
	check.Must(m.T, err)
	m.FSM, err = fsm.Open(fsm.Config{Store: m.Store, Origin: origin, Logger: logger, OnFatal: fatal})
	check.Must(m.T, err)
	label, _ := m.Store.Label()
	if i := slices.IndexFunc(m.log, func(l fsm.Log) bool { return l.Index > label.Index }); i >= 0 {
		m.ApplyBatch(m.log[i:])
	}
}

// Restart closes and opens the machine.
func (m *Machine) Restart() {
	m.T.Helper()
	check.Must(m.T, m.Store.Close())
	m.open()
}

// Entry appends an entry with the commands and the cluster time stamp to the log, and does not apply it.
func (m *Machine) Entry(stamp uint64, cmds ...[]byte) fsm.Log {
	m.Index++
	m.log = append(m.log, fsm.Log{Index: m.Index, Term: m.Term, Data: command.EncodeBatch(stamp, origin, cmds)})
	return m.log[len(m.log)-1]
}

// Apply applies the commands as one entry.
func (m *Machine) Apply(cmds ...[]byte) []fsm.Result {
	return m.ApplyBatch([]fsm.Log{m.Entry(0, cmds...)})[0]
}

// MustApply applies the commands as one entry at the cluster time stamp. All must succeed.
func (m *Machine) MustApply(stamp uint64, cmds ...[]byte) []fsm.Result {
	m.T.Helper()
	results := m.ApplyBatch([]fsm.Log{m.Entry(stamp, cmds...)})[0]
	if i := slices.IndexFunc(results, func(r fsm.Result) bool { return r.Err != nil }); i >= 0 {
		m.T.Fatalf("command %d: %v", i, results[i].Err)
	}
	return results
}

// Command encodes a transaction of the operations.
func (m *Machine) Command(ops ...kv.Op) []byte {
	m.T.Helper()
	cmd, err := command.EncodeTxn(kv.Txn{Then: ops}, 0, request.Author{})
	check.Must(m.T, err)
	return cmd
}

// Write applies a transaction of the operations, which must succeed.
func (m *Machine) Write(ops ...kv.Op) kv.TxnResult {
	m.T.Helper()
	return m.MustApply(0, m.Command(ops...))[0].Txn
}

// Image opens the newest commit. The caller closes the image.
func (m *Machine) Image() *mvcc.Image {
	m.T.Helper()
	r, err := m.Store.Engine().Read()
	check.Must(m.T, err)
	im, err := mvcc.ImageOf(r)
	check.Must(m.T, err)
	return im
}

// Put returns the operation that sets a key.
func Put(key, value string) kv.Op { return kv.Op{Kind: kv.OpPut, Key: key, Value: []byte(value)} }

// Delete returns the operation that deletes a key.
func Delete(key string) kv.Op { return kv.Op{Kind: kv.OpDelete, Key: key} }

// Attach returns the operation that sets a key with a lease.
func Attach(key string, id kv.LeaseID) kv.Op {
	return kv.Op{Kind: kv.OpPut, Key: key, Value: []byte("1"), Lease: id}
}

// Grant returns the command that grants a lease without an owner.
func Grant(id kv.LeaseID, ttl time.Duration) []byte { return command.EncodeGrant(id, 0, ttl, "") }
