package cost

import (
	"cmp"
	"errors"
	"strings"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

// The sizes from which a cost is computed, in bytes.
const (
	// maxCostBytes is more than the largest transaction writes or holds in memory for each command.MaxVisitedKeys keys.
	maxCostBytes = 1 << 30
	// commandBytes covers the state of a commit, the head of a change block, and a stored result without its operations.
	commandBytes = 600
	// recordBytes covers a record without its content type and value.
	recordBytes = 48
	// runBytes covers a run of pieces in a record or in a change.
	runBytes = 12
	// prefixBytes covers the keyspace, the data set, and the revision or time in a key of the store.
	prefixBytes = 14
	// numberBytes is the length of the longest result of an increment.
	numberBytes = 20
	// leaseRowBytes covers a lease in its table, with the longest owner.
	leaseRowBytes = mvcc.LeaseBytes + 128

	// ResultBytes estimates the memory of an item, or of an operation's result, without keys and values.
	ResultBytes = 128
	// The memory of a decoded operation with its result, of a slot, of a record, and of a directory's counter.
	operationMemory = 312
	slotMemory      = 160
	RecordMemory    = 192
	counterMemory   = 128
)

// Cost is an upper bound of the resources that a transaction needs on each node. It describes the more expensive branch.
type Cost struct {
	// DiskBytes is the size of the command in the log and of its commit, in the unit of engine.Engine.Room.
	DiskBytes int64
	// GrowthBytes estimates how much the puts, increments, appends and touches add to the DiskBytes of later
	// transactions. It is 0 only if the transaction can't enlarge the store permanently.
	GrowthBytes int64
	// MemoryBytes is the memory that Apply holds for the transaction.
	MemoryBytes int64
	// Measured reports whether the cost depends on the stored data. If so, earlier writes that are still in flight can
	// raise DiskBytes by as much as their GrowthBytes.
	Measured bool
}

// Worst returns the cost of tx on the worst possible data.
func Worst(tx *kv.Txn) Cost {
	c, _ := estimator{}.txn(tx) // only reads fail
	return c
}

// Of returns the cost of tx on im. It always reads the ranges of tx and the records that tx returns. It reads the
// records that tx replaces only if DiskBytes would otherwise exceed enough. It needs little memory, and reads no more
// records for the ranges of a branch than Apply may visit.
func Of(im *mvcc.Image, l command.Limits, tx *kv.Txn, enough int64) (Cost, error) {
	e := estimator{im: im, limits: l, maxReturned: int64(l.Returned(!tx.ReadOnly()))}
	c, err := e.txn(tx)
	if err == nil && c.DiskBytes > enough {
		e.exact = true
		c, err = e.txn(tx)
	}
	return c, err
}

// estimator adds up the cost of one branch. It follows what fsm's batch writes, but keeps no state for each key.
// So a key that several operations change counts several times.
type estimator struct {
	im          *mvcc.Image // nil: assume the worst data
	exact       bool        // read the records that operations on single keys replace
	maxReturned int64
	limits      command.Limits
	maxVisited  int

	Cost
	last     string // the last changed key
	visited  int    // records read for ranges
	deleted  int    // keys that the operations so far may have deleted
	shifted  bool   // records were read that Apply may not visit
	listed   bool   // the list of crowded queues is counted
	written  int64  // size of the items that the operations so far may have written
	returned int64  // size of the items in the result
}

// shape holds the sizes of a record that decide the cost of changing it. The zero value is an absent key.
type shape struct {
	bytes   int  // of the encoded record
	tail    int  // of the incomplete last piece, which an append rewrites
	expires bool // by its time or its lease; either has an entry in an index
	leased  bool
}

// worstShape ignores the runs of a value that was appended to hundreds of times. They are tiny beside the value.
var worstShape = shape{bytes: recordBytes + command.MaxContentTypeBytes + mvcc.InlineBytes, tail: mvcc.PieceBytes, expires: true, leased: true}

func shapeOf(r *mvcc.Record) shape {
	if r == nil {
		return shape{}
	}
	s := shape{bytes: recordBytes + len(r.ContentType) + len(r.Value), tail: int(r.Size % mvcc.PieceBytes), expires: r.Expires != 0 || r.Lease != 0, leased: r.Lease != 0}
	if r.InPieces() {
		s.bytes += len(r.Chain) + len(r.Hash) + 2*runBytes*len(r.Runs)
	}
	return s
}

// txn returns the cost of tx. The command contains both branches, but only one of them runs.
func (e estimator) txn(tx *kv.Txn) (c Cost, err error) {
	size, keys := int64(commandBytes), int64(0)
	for c, op := range tx.Parts {
		n := int64(command.PartBytes(c, op))
		size, keys = size+n, keys+operationMemory
		if c != nil {
			keys += int64(slotMemory + RecordMemory + c.KeyBytes() + worstShape.bytes)
		} else {
			keys += n - int64(command.OperationBytes+len(op.Value))
		}
	}
	var largest int64
	for _, ops := range [][]kv.Op{tx.Then, tx.Else} {
		branch := e
		branch.maxVisited = e.limits.Visits(ops)
		if err := branch.ops(ops); err != nil {
			return Cost{}, err
		}
		// The result is stored under the idempotency key. It is in memory as items and in encoded form.
		returned := min(branch.returned, e.maxReturned)
		c.DiskBytes = max(c.DiskBytes, branch.DiskBytes+returned+returned/100)
		c.MemoryBytes = max(c.MemoryBytes, branch.MemoryBytes+3*returned)
		c.GrowthBytes = max(c.GrowthBytes, branch.GrowthBytes)
		c.Measured, largest = c.Measured || branch.Measured, max(largest, branch.largest())
	}
	c.DiskBytes = min(c.DiskBytes+size, largest)
	c.GrowthBytes = min(c.GrowthBytes, largest)
	c.MemoryBytes = min(c.MemoryBytes+size+keys, largest)
	return c, nil
}

func (e *estimator) ops(ops []kv.Op) (err error) {
	for i := 0; err == nil && i < len(ops); i++ {
		err = e.op(&ops[i])
	}
	return err
}

// op adds the cost of an operation. Both branches of a nested transaction count.
func (e *estimator) op(op *kv.Op) error {
	if t := op.Txn; t != nil {
		e.shifted = e.shifted || len(t.Else) > 0 || len(t.If) > 0
		return cmp.Or(e.ops(t.Then), e.ops(t.Else))
	}
	if command.IsRange(op.Kind) {
		return e.scan(op)
	}
	if op.Kind == kv.OpEnqueue || op.Kind == kv.OpTake {
		e.queueOp(op)
		return nil
	}
	old, returns := worstShape, op.Previous || op.Kind == kv.OpGet
	switch {
	case e.im == nil && returns:
		e.giveUp()
	case e.exact || returns:
		r, err := e.im.Record(op.Key)
		if err != nil {
			return err
		}
		old, e.Measured = shapeOf(r), true
		if returns {
			e.item(op.Key, r, true)
			e.returned += e.written // earlier operations may have changed the key
		}
	}
	switch op.Kind {
	case kv.OpGet:
		e.MemoryBytes += int64(slotMemory + RecordMemory + old.bytes)
	case kv.OpDelete:
		e.remove(op.Key, old)
	default:
		e.write(op, old)
	}
	return nil
}

// giveUp assumes that the transaction is the largest one.
func (e *estimator) giveUp() { e.DiskBytes, e.MemoryBytes = e.largest(), e.largest() }

// largest returns the cost of the largest transaction that has as many keys as this one so far.
func (e *estimator) largest() int64 {
	return maxCostBytes * int64(max(command.MaxVisitedKeys, e.visited, e.deleted)) / command.MaxVisitedKeys
}

// scan adds the cost of an operation on a range.
func (e *estimator) scan(op *kv.Op) error {
	if e.im == nil {
		e.giveUp()
		return nil
	}
	e.Measured = true
	limit := cmp.Or(op.Limit, e.maxVisited)
	if op.Limit > 0 && e.deleted > 0 { // Apply skips the keys that earlier operations have deleted
		limit, e.shifted = limit+e.deleted, true
	}
	q, _ := command.QueryOf(op)
	if q.CountOnly || e.visited >= e.maxVisited && !e.shifted {
		return nil
	}
	if q != (kv.Query{Revision: q.Revision, Count: q.Count}) { // any key of the range can be among the items
		limit, e.shifted = e.maxVisited, true
	}
	if q.Revision != 0 {
		e.visited += command.PastCost
	}
	returns := op.Kind == kv.OpRange || op.Previous
	if returns {
		e.returned += e.written
	}
	scan := near(e.im, q.Revision, &e.visited, e.maxVisited).Scan(op.Range, op.Kind == kv.OpRange && op.Reverse)
	defer scan.Close()
	for ; limit > 0 && e.visited < e.maxVisited && e.DiskBytes < e.largest(); limit-- {
		key, r, err := scan.Next()
		if errors.Is(err, errEnough) {
			break
		}
		if err != nil || r == nil {
			return err
		}
		e.visited++
		if returns {
			e.item(key, r, !op.KeysOnly)
		}
		if q.SortBy == kv.SortValue {
			e.MemoryBytes += int64(r.Size)
		}
		if op.Kind == kv.OpDeleteRange {
			e.remove(key, shapeOf(r))
		}
		if op.Kind == kv.OpDeleteRange && op.Limit > 0 && jobkey.Delayed(key) != "" { // the page may get the job too
			e.remove(key, worstShape)
		}
	}
	// The scan has reached the limit of visited keys. Apply normally rejects a transaction that goes further, so the
	// cost is complete. But if the estimator has counted keys that Apply may not visit, Apply can go on: assume the
	// worst.
	if e.visited >= e.maxVisited && e.shifted {
		e.giveUp()
	}
	return nil
}

// item adds a returned item. r may be nil.
func (e *estimator) item(key string, r *mvcc.Record, withValue bool) {
	if r == nil {
		return
	}
	e.DiskBytes += recordBytes
	e.MemoryBytes += 2 * ResultBytes
	e.returned += int64(len(key) + len(r.ContentType))
	if withValue {
		e.returned += int64(r.Size)
	}
}

// entry adds an entry of the commit.
func (e *estimator) entry(keyBytes, valueBytes int) {
	e.DiskBytes += int64(engine.StoredBytes(prefixBytes+keyBytes, valueBytes))
}

// index adds the entry of a record in the index of expiries or of a lease's keys, and the change of its lease.
func (e *estimator) index(key string, s shape) {
	if s.expires {
		e.entry(len(key), 0)
	}
	if s.leased {
		e.entry(0, leaseRowBytes)
	}
}

// change adds the costs that all changes of a key have: the change block, the history, the old entry of an
// index, and the counters of the directories.
func (e *estimator) change(key string, old shape) {
	e.DiskBytes += int64(len(key) + len(key)/100 + recordBytes/2)
	e.MemoryBytes += slotMemory
	if old.bytes > 0 {
		e.entry(len(key)+strings.Count(key, "\x00"), old.bytes)
		e.MemoryBytes += int64(RecordMemory + old.bytes)
	}
	e.index(key, old)
	for name := range kv.Directories(key) {
		if e.last == "" || !strings.HasPrefix(e.last, name) { // a commit writes each counter once
			e.entry(len(name), 0)
			e.MemoryBytes += int64(counterMemory + len(name))
		}
	}
	e.last = key
}

// remove adds the deletion of a key. Deleting a key that an earlier operation has created writes nothing.
func (e *estimator) remove(key string, old shape) {
	e.deleted++
	e.MemoryBytes += int64(slotMemory + len(key))
	if old.bytes > 0 {
		e.change(key, old)
		e.entry(len(key), 0)
	}
}

// write adds a put, an increment, an append or a touch.
func (e *estimator) write(op *kv.Op, old shape) {
	before := e.DiskBytes
	e.change(op.Key, old)
	next, value := shape{bytes: recordBytes + len(op.ContentType), expires: op.TTL != 0 || !op.ExpiresAt.IsZero() || op.Lease != 0, leased: op.Lease != 0}, len(op.Value)
	if op.Kind != kv.OpPut || op.KeepValue || op.KeepLease {
		next.bytes, next.expires, next.leased = next.bytes+old.bytes, next.expires || old.expires, next.leased || old.leased
	}
	switch op.Kind {
	case kv.OpIncr:
		value = numberBytes
		next.expires = next.expires || op.Counter != nil && op.Counter.TTL != 0
	case kv.OpAppend:
		value += old.tail
		e.MemoryBytes += int64(value)
	}
	if value <= mvcc.InlineBytes && op.Kind != kv.OpAppend {
		next.bytes += value
	} else {
		next.bytes += 2*len(mvcc.Chain{}) + runBytes
		pieces := int(mvcc.PiecesOf(uint64(value)))
		e.DiskBytes += int64(value + pieces*engine.StoredBytes(2*prefixBytes, 0))
		e.MemoryBytes += int64(pieces * slotMemory)
	}
	e.entry(len(op.Key), next.bytes)
	e.index(op.Key, next)
	e.MemoryBytes += RecordMemory
	e.written += int64(recordBytes + len(op.Key) + len(op.ContentType) + len(op.Value) + numberBytes)
	e.GrowthBytes += 2 * (e.DiskBytes - before) // a deletion also writes the history
	e.queueKey(op.Key)
}

// ItemOverheadBytes estimates the memory of an item of a result, without its key and its value.
const ItemOverheadBytes = 256

// Returned estimates the memory of the items that tx would return on im. The bigger branch counts, with both branches
// of its nested transactions. It reads no value that lies in pieces, and stops at the limits of a transaction.
func Returned(im *mvcc.Image, l command.Limits, tx *kv.Txn) (int64, error) {
	then := returning{im: im, limit: int64(l.Returned(!tx.ReadOnly())), maxVisits: max(l.Held, command.MaxReturnedKeys)}
	other := then
	err := cmp.Or(then.add(tx.Then), other.add(tx.Else))
	return max(then.memory(), other.memory()), err
}

// returning adds up the items that a branch returns. Their keys and values count up to limit.
type returning struct {
	im            *mvcc.Image
	bytes, limit  int64
	items, visits int
	maxVisits     int
}

func (r *returning) memory() int64 { return min(r.bytes, r.limit) + int64(r.items)*ItemOverheadBytes }

func (r *returning) full() bool { return r.visits >= r.maxVisits || r.bytes >= r.limit }

// add adds the items that ops would return, until r is full. A query is estimated by the first keys of its range,
// regardless of its sort order and filters.
func (r *returning) add(ops []kv.Op) (err error) {
	for i := 0; err == nil && i < len(ops) && !r.full(); i++ {
		op := &ops[i]
		count := func(key string, rec *mvcc.Record, readErr error) (found bool) {
			err = readErr
			if rec == nil {
				return false
			}
			r.items, r.visits = r.items+1, r.visits+1
			r.bytes += int64(len(key) + len(rec.ContentType))
			if !op.KeysOnly {
				r.bytes += int64(rec.Size)
			}
			return true
		}
		switch q, limit := command.QueryOf(op); {
		case op.Txn != nil:
			err = cmp.Or(r.add(op.Txn.Then), r.add(op.Txn.Else))
		case op.Kind == kv.OpRange && !q.CountOnly || op.Kind == kv.OpDeleteRange && op.Previous:
			r.visits += command.RangeCost
			if q.Revision != 0 {
				r.visits += command.PastCost
			}
			scan := near(r.im, q.Revision, &r.visits, r.maxVisits).Scan(op.Range, op.Reverse)
			for n := 0; n < limit && !r.full() && count(scan.Next()); {
				n++
			}
			scan.Close()
			if errors.Is(err, errEnough) {
				return nil
			}
		case op.Kind == kv.OpGet || op.Previous:
			rec, err := r.im.Record(op.Key)
			count(op.Key, rec, err)
		}
	}
	return err
}

// errEnough ends the scan of an estimate that has visited as many keys as a transaction may.
var errEnough = errors.New("the estimate has visited enough keys")

// near returns an image at rev for an estimate. If rev is 0 or can't be read, it returns im. The result shares im's
// reader, so close only im. Its scans add each skipped key to visited, and fail with errEnough once that exceeds limit.
func near(im *mvcc.Image, rev kv.Revision, visited *int, limit int) *mvcc.Image {
	if rev == 0 || im.Readable(rev, 0) != nil {
		return im
	}
	return im.Past(rev, func(keys int) error {
		if *visited += keys; *visited > limit {
			return errEnough
		}
		return nil
	})
}
