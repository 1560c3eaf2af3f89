package fsm

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

const (
	// A group is the commands that one goroutine prepares at a time. It ends after groupCommands commands or groupBytes bytes.
	groupCommands = 16
	groupBytes    = 32 << 10
	// maxFetched bounds the records that are read ahead for one command.
	maxFetched = 8
)

// prepared is the part of a transaction's work that doesn't depend on the commands before it.
type prepared struct {
	decoded bool // false for a command that is no transaction, or is malformed
	txn     kv.Txn
	records []fetched
	values  []hashed
}

// fetched is a key's record in some commit since the last flush. rec is nil if the key was absent.
type fetched struct {
	key string
	rec *mvcc.Record
}

// hashed has the hashes of the long value of a put.
type hashed struct {
	op     *kv.Op
	hashes mvcc.Hashes
}

// lookahead prepares the commands of one entry on other goroutines, while the batch applies those before them.
//
// Invariant (pure apply): it only saves time. Whatever fails here is repeated when the command is applied.
// It does not begin when the entry is appended, because the records would have to stay valid across deliveries, trims
// and snapshots.
type lookahead struct {
	cmds     [][]byte
	prepared []prepared
	groups   []group
	taken    atomic.Int64 // groups that a goroutine has begun
	current  int          // the group that the batch has reached
	workers  sync.WaitGroup
	// stale is set by a flush, after which the batch no longer knows which fetched records have changed.
	stale bool
}

type group struct {
	from, to int // of the commands
	done     chan struct{}
}

// lookAhead begins to prepare cmds. It returns nil if they are too few to be worth it.
func (f *FSM) lookAhead(cmds [][]byte) *lookahead {
	var groups []group
	from, bytes := 0, 0
	for i, c := range cmds {
		if bytes += len(c); i+1-from == f.groupCommands || bytes >= groupBytes || i+1 == len(cmds) && from > 0 {
			groups = append(groups, group{from, i + 1, make(chan struct{})})
			from, bytes = i+1, 0
		}
	}
	if len(groups) < 2 {
		return nil
	}
	a := &lookahead{cmds: cmds, prepared: make([]prepared, len(cmds)), groups: groups}
	// A goroutine that waits for the disk needs no CPU, so there is a worker even with one CPU.
	for range min(len(groups)-1, max(1, runtime.GOMAXPROCS(0)-1)) {
		a.workers.Go(func() {
			if im, err := f.read(); err == nil {
				defer im.Close()
				for im.Cached = true; a.prepareGroup(im); {
				}
			}
		})
	}
	return a
}

// prepareGroup prepares the next group that nobody has begun, and reports whether there was one.
func (a *lookahead) prepareGroup(im *mvcc.Image) bool {
	n := int(a.taken.Add(1))
	if n > len(a.groups) {
		return false
	}
	g := a.groups[n-1]
	defer close(g.done)
	for i := g.from; i < g.to; i++ {
		a.prepared[i].prepare(a.cmds[i], im)
	}
	return true
}

// await returns command i once it is prepared, or nil. Meanwhile it prepares commands itself, with im. i must not decrease from
// call to call. a may be nil.
func (a *lookahead) await(i int, im *mvcc.Image) *prepared {
	if a == nil {
		return nil
	}
	for a.groups[a.current].to <= i {
		a.current++
	}
	for done, ready := a.groups[a.current].done, false; !ready; {
		select {
		case <-done:
			ready = true
		default:
			if ready = !a.prepareGroup(im); ready {
				<-done
			}
		}
	}
	p := &a.prepared[i]
	if a.stale {
		p.records = nil
	}
	return p
}

// stop ends the workers, and waits for them. a may be nil.
func (a *lookahead) stop() {
	if a != nil {
		a.taken.Store(int64(len(a.groups)))
		a.workers.Wait()
	}
}

func (p *prepared) prepare(cmd []byte, im *mvcc.Image) {
	c, err := command.Parse(cmd)
	if err != nil || c.Kind != command.KindTxn {
		return
	}
	if p.txn, err = command.DecodeTxn(&codec.Decoder{Buf: c.Body}); err != nil {
		return
	}
	p.decoded = true
	for i := range p.txn.If {
		p.fetch(p.txn.If[i].Key, im)
	}
	for i := range p.txn.Then {
		op := &p.txn.Then[i]
		if p.fetch(op.Key, im); op.Kind == kv.OpPut && len(op.Value) > mvcc.InlineBytes && len(p.values) < maxFetched {
			p.values = append(p.values, hashed{op, mvcc.HashesOf(op.Value)})
		}
	}
}

func (p *prepared) fetch(key string, im *mvcc.Image) {
	if key == "" || len(p.records) == maxFetched || p.record(key) != nil {
		return
	}
	if rec, err := im.Record(key); err == nil {
		p.records = append(p.records, fetched{key, rec})
	}
}

// record returns the fetched record of key, or nil if none was fetched. p may be nil.
func (p *prepared) record(key string) *fetched {
	if p != nil {
		if i := slices.IndexFunc(p.records, func(f fetched) bool { return f.key == key }); i >= 0 {
			return &p.records[i]
		}
	}
	return nil
}

// hashesOf returns the hashes of the value of op, or nil if they are not known. p may be nil.
func (p *prepared) hashesOf(op *kv.Op) *mvcc.Hashes {
	if p != nil {
		if i := slices.IndexFunc(p.values, func(h hashed) bool { return h.op == op }); i >= 0 {
			return &p.values[i].hashes
		}
	}
	return nil
}
