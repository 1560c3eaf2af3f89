package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"
	"unsafe"

	"github.com/settkv/sett/kv"
)

// The entry format. A Raft entry is
//
//	version byte, kind byte, stamp uvarint, origin (8 bytes), body
//
// where stamp is the leader's cluster time in milliseconds (0: no stamp) and origin names the process that proposed
// the entry. Numbers are unsigned varints unless said otherwise; byte strings are length-prefixed.
const (
	entryVersion = 2

	entryBatch = 1 // body: count, then count length-prefixed commands
	entryChunk = 2 // body: id (8 bytes), sequence number, last byte, data
)

// The kinds of command, the first byte of each. The numbers are part of the format.
const (
	cmdTxn      = 1  // a client's transaction
	cmdLead     = 2  // a new leader: moves the cluster clock
	cmdInit     = 3  // formation: cluster id, name and settings
	cmdSettings = 4  // new cluster settings
	cmdMember   = 5  // a member record
	cmdCompact  = 6  // compact the history before a revision
	cmdExpire   = 7  // delete keys that are due
	cmdOnce     = 8  // another command with an idempotency key
	cmdPin      = 9  // pin history
	cmdUnpin    = 10 // end a pin
	cmdLevel    = 11 // raise the feature level
	cmdRecover  = 12 // recovery from a lost quorum: the new cluster id
	cmdRestore  = 13 // a step of a restore; see restore.go
	cmdAccess   = 14 // change policies and tokens
	cmdQuota    = 15 // change the quota of a directory
	cmdPermit   = 16 // another command with the permit of its caller
)

// MaxCommandBytes bounds one command, staged or not. Invariant (bounded apply): it is a constant of the format, equal
// on every node, because nodes with different bounds would diverge.
const MaxCommandBytes = 64 << 20

const (
	maxExpiresAt = 253_402_300_799_999 // milliseconds; the end of the year 9999
	maxTTL       = 100 * 366 * 24 * time.Hour
)

var errMalformed = errors.New("malformed")

// encoder appends the primitive types of the formats to a buffer.
type encoder struct{ b []byte }

func (e *encoder) byte(v byte)      { e.b = append(e.b, v) }
func (e *encoder) uvarint(v uint64) { e.b = binary.AppendUvarint(e.b, v) }
func (e *encoder) varint(v int64)   { e.b = binary.AppendVarint(e.b, v) }
func (e *encoder) bytes(v []byte) {
	e.uvarint(uint64(len(v)))
	e.b = append(e.b, v...)
}
func (e *encoder) string(v string) {
	e.uvarint(uint64(len(v)))
	e.b = append(e.b, v...)
}
func (e *encoder) bool(v bool) {
	if v {
		e.byte(1)
	} else {
		e.byte(0)
	}
}

// flags appends a byte of flags and returns it. Bit i is set if on[i] is true, so the order is that of the constants.
func (e *encoder) flags(on ...bool) (flags byte) {
	for i, set := range on {
		if set {
			flags |= 1 << i
		}
	}
	e.byte(flags)
	return flags
}

// decoder reads the types that encoder writes. After the first failure, err is set and later reads return zero values.
type decoder struct {
	b []byte
	// more is the input after b, if that has several parts. The decoder modifies the list, but not the parts.
	more [][]byte
	err  error
}

// left returns the number of unread bytes.
func (d *decoder) left() int {
	n := len(d.b)
	for _, part := range d.more {
		n += len(part)
	}
	return n
}

// has reports whether n bytes are left, and makes sure that b contains them.
func (d *decoder) has(n uint64) bool { return n <= uint64(len(d.b)) || d.join(n) }

// join is the slow path of has. It copies the n bytes only if they span several parts.
func (d *decoder) join(n uint64) bool {
	if n > uint64(d.left()) {
		return false
	}
	for len(d.b) == 0 {
		d.b, d.more = d.more[0], d.more[1:]
	}
	if n <= uint64(len(d.b)) {
		return true
	}
	d.b = append(make([]byte, 0, n), d.b...)
	for len(d.b) < int(n) {
		part := d.more[0]
		take := min(len(part), int(n)-len(d.b))
		d.b, d.more[0] = append(d.b, part[:take]...), part[take:]
		if take == len(part) {
			d.more = d.more[1:]
		}
	}
	return true
}

func (d *decoder) fail() {
	if d.err == nil {
		d.err = errMalformed
	}
	d.b, d.more = nil, nil
}

func (d *decoder) byte() byte {
	if !d.has(1) {
		d.fail()
		return 0
	}
	v := d.b[0]
	d.b = d.b[1:]
	return v
}

func (d *decoder) uvarint() uint64 {
	v, n := binary.Uvarint(d.b)
	for n == 0 && d.has(uint64(len(d.b))+1) {
		v, n = binary.Uvarint(d.b)
	}
	if n <= 0 {
		d.fail()
		return 0
	}
	d.b = d.b[n:]
	return v
}

// uint64 reads 8 bytes, big-endian.
func (d *decoder) uint64() uint64 {
	if !d.has(8) {
		d.fail()
		return 0
	}
	v := binary.BigEndian.Uint64(d.b)
	d.b = d.b[8:]
	return v
}

// hash fills h.
func (d *decoder) hash(h []byte) {
	if !d.has(uint64(len(h))) {
		d.fail()
		return
	}
	d.b = d.b[copy(h, d.b):]
}

func (d *decoder) varint() int64 {
	v := d.uvarint()
	return int64(v>>1) ^ -int64(v&1) // the zigzag encoding of binary.AppendVarint
}

// bytes returns a slice of the input, nil if empty.
func (d *decoder) bytes() []byte {
	n := d.uvarint()
	if !d.has(n) {
		d.fail()
		return nil
	}
	v := d.b[:n:n]
	d.b = d.b[n:]
	return v
}

func (d *decoder) string() string { return string(d.bytes()) }

// shared is like string, but the result shares the memory of the input, which must never change.
func (d *decoder) shared() string {
	v := d.bytes()
	return unsafe.String(unsafe.SliceData(v), len(v))
}

func (d *decoder) bool() bool {
	switch d.byte() {
	case 0:
		return false
	case 1:
		return true
	}
	d.fail()
	return false
}

// count reads the number of elements that follow, each of at least least bytes. It fails if the input is too short for
// them, so that a malicious count cannot cause a large allocation.
func (d *decoder) count(least int) int {
	n := d.uvarint()
	if n > uint64(d.left()/least) {
		d.fail()
		return 0
	}
	return int(n)
}

// end returns the first failure, or an error if bytes are left over.
func (d *decoder) end() error {
	if d.err == nil && d.left() != 0 {
		return fmt.Errorf("%w: %d bytes left over", errMalformed, d.left())
	}
	return d.err
}

// entry is a decoded Raft entry.
type entry struct {
	kind   byte
	stamp  uint64
	origin uint64

	commands [][]byte // batch

	chunkID   uint64 // chunk
	chunkSeq  uint64
	chunkLast bool
	chunk     []byte
}

func encodeBatch(stamp, origin uint64, cmds [][]byte) []byte {
	size := 24
	for _, c := range cmds {
		size += len(c) + binary.MaxVarintLen32
	}
	e := encoder{b: make([]byte, 0, size)}
	e.byte(entryVersion)
	e.byte(entryBatch)
	e.uvarint(stamp)
	e.b = binary.BigEndian.AppendUint64(e.b, origin)
	e.uvarint(uint64(len(cmds)))
	for _, c := range cmds {
		e.bytes(c)
	}
	return e.b
}

// encodeChunk encodes an entry with one chunk of a big command. The chunk fields of en describe it.
func encodeChunk(en entry) []byte {
	e := encoder{b: make([]byte, 0, len(en.chunk)+40)}
	e.byte(entryVersion)
	e.byte(entryChunk)
	e.uvarint(en.stamp)
	e.b = binary.BigEndian.AppendUint64(e.b, en.origin)
	e.b = binary.BigEndian.AppendUint64(e.b, en.chunkID)
	e.uvarint(en.chunkSeq)
	e.bool(en.chunkLast)
	e.bytes(en.chunk)
	return e.b
}

func decodeEntry(b []byte) (entry, error) {
	d := decoder{b: b}
	if v := d.byte(); v == 1 {
		return entry{}, errors.New("the entry has format 1, which an earlier version of sett wrote: run sett node upgrade on the data folder")
	} else if d.err == nil && v != entryVersion {
		return entry{}, fmt.Errorf("entry format version %d: %w", v, kv.ErrUnknownVersion)
	}
	en := entry{kind: d.byte(), stamp: d.uvarint(), origin: d.uint64()}
	switch en.kind {
	case entryBatch:
		n := d.count(1)
		en.commands = make([][]byte, 0, n)
		for range n {
			en.commands = append(en.commands, d.bytes())
		}
	case entryChunk:
		en.chunkID = d.uint64()
		en.chunkSeq = d.uvarint()
		en.chunkLast = d.bool()
		en.chunk = d.bytes()
	default:
		d.fail()
	}
	if err := d.end(); err != nil {
		return entry{}, fmt.Errorf("decode entry: %w", err)
	}
	return en, nil
}

// EncodeTxn encodes the command of a client's transaction. born is the cluster time in milliseconds at which a node
// received the request, 0 if unknown; it is used only with an idempotency key. EncodeTxn returns invalid-argument or
// too-large if the transaction could never be applied.
func EncodeTxn(t kv.Txn, born uint64) ([]byte, error) {
	if n := len(t.If) + max(len(t.Then), len(t.Else)); n > kv.MaxTouchedKeys {
		return nil, errManyOps(n)
	}
	if err := validateTxn(t); err != nil {
		return nil, err
	}
	size := 64
	for _, ops := range [][]kv.Op{t.Then, t.Else} {
		for i := range ops {
			size += len(ops[i].Key) + len(ops[i].Value) + len(ops[i].ContentType) + len(ops[i].Range.Start) + len(ops[i].Range.End) + 40
		}
	}
	for i := range t.If {
		size += len(t.If[i].Key) + len(t.If[i].Value) + 24
	}
	e := encoder{b: make([]byte, 0, size)}
	if t.Once.Key != "" {
		e.byte(cmdOnce)
		e.once(t.Once, born)
	}
	e.byte(cmdTxn)
	e.txn(&t)
	if len(e.b) > MaxCommandBytes {
		return nil, kv.NotApplied(kv.CodeTooLarge, "the transaction takes %d bytes, more than %d; split it", len(e.b), MaxCommandBytes)
	}
	return e.b, nil
}

// check validates a command that a client may request, and returns its transaction if it is one. A command that cannot
// be applied must not enter the log, because it would stop every node.
func check(cmd []byte) (t kv.Txn, err error) {
	d := decoder{b: cmd}
	kind := d.byte()
	once := kind == cmdOnce
	if once {
		d.once()
		kind = d.byte()
	}
	switch {
	case d.err != nil:
		return t, d.err
	case kind == cmdTxn:
		return decodeTxn(&d)
	case kind == cmdCompact:
		d.uvarint()
	case kind == cmdPin:
		d.uvarint()
		d.uvarint()
	case kind == cmdUnpin:
		return t, nil
	case kind == cmdRestore && !once: // it commits between its steps, so it has a protection of its own
		return t, checkRestore(&d)
	case kind == cmdSettings:
		return t, decodeJSON(d.b, &kv.SettingsChange{})
	case kind == cmdAccess:
		var c kv.AccessChange
		if err := decodeJSON(d.b, &c); err != nil {
			return t, err
		}
		return t, c.Check()
	case kind == cmdQuota:
		if c := d.directoryQuota(); d.err == nil {
			return t, kv.CheckDirectory(c.Directory)
		}
	default:
		d.fail()
	}
	return t, d.end()
}

func errManyOps(n int) error {
	return kv.NotApplied(kv.CodeTooLarge, "a transaction may have %d conditions and operations at most, this one has %d; split it", kv.MaxTouchedKeys, n)
}

// The flags of an operation.
const (
	opPrevious = 1 << iota
	opReverse
	opKeysOnly
	opExpiresAt // the field of the ttl holds the time at which the key expires
	opFlags     = 1<<iota - 1
)

func isRange(k kv.OpKind) bool { return k == kv.OpRange || k == kv.OpDeleteRange }

func (e *encoder) txn(t *kv.Txn) {
	e.uvarint(uint64(len(t.If)))
	for i := range t.If {
		c := &t.If[i]
		e.string(c.Key)
		e.byte(byte(c.Target))
		e.byte(byte(c.Op))
		e.uvarint(c.Number)
		e.bytes(c.Value)
	}
	for _, ops := range [][]kv.Op{t.Then, t.Else} {
		e.uvarint(uint64(len(ops)))
		for i := range ops {
			e.op(&ops[i])
		}
	}
}

func (e *encoder) op(op *kv.Op) {
	e.byte(byte(op.Kind))
	e.flags(op.Previous, op.Reverse, op.KeysOnly, !op.ExpiresAt.IsZero())
	if isRange(op.Kind) {
		e.string(op.Range.Start)
		e.string(op.Range.End)
		e.uvarint(uint64(op.Limit))
		return
	}
	e.string(op.Key)
	e.bytes(op.Value)
	e.string(op.ContentType)
	if op.ExpiresAt.IsZero() {
		e.uvarint(uint64(op.TTL / time.Millisecond))
	} else {
		e.uvarint(millis(op.ExpiresAt))
	}
	e.varint(op.By)
}

func validateTxn(t kv.Txn) error {
	for i := range t.If {
		if err := validateCond(&t.If[i]); err != nil {
			return err
		}
	}
	for _, ops := range [][]kv.Op{t.Then, t.Else} {
		for i := range ops {
			if err := validateOp(&ops[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

func badTxn(format string, args ...any) error {
	return kv.NotApplied(kv.CodeInvalidArgument, format, args...)
}

func validateCond(c *kv.Cond) error {
	switch {
	case c.Key == "":
		return badTxn("a condition has an empty key")
	case c.Target < kv.CondModRevision || c.Target > kv.CondValue:
		return badTxn("a condition has an unknown target")
	case c.Op < kv.CmpEqual || c.Op > kv.CmpGreaterEqual:
		return badTxn("a condition has an unknown comparison")
	case (c.Target == kv.CondExists || c.Target == kv.CondValue) && c.Op != kv.CmpEqual:
		return badTxn("existence and values compare for equality only")
	}
	return nil
}

func validateOp(op *kv.Op) error {
	// The end of a range that contains only the longest key is one byte longer than that key.
	longest := max(len(op.Key), len(op.Range.Start)-1, len(op.Range.End)-1)
	switch {
	case op.Kind < kv.OpPut || op.Kind > kv.OpDeleteRange:
		return badTxn("an operation has an unknown kind")
	case op.Key == "" && !isRange(op.Kind):
		return badTxn("an operation has an empty key")
	case longest > maxKeyBytes:
		return kv.NotApplied(kv.CodeTooLarge, "a key of %d bytes is longer than %d", longest, maxKeyBytes)
	case op.TTL < 0 || op.TTL > maxTTL || op.TTL%time.Millisecond != 0: // a command holds whole milliseconds
		return badTxn("a ttl is out of range")
	case !op.ExpiresAt.IsZero() && (op.Kind != kv.OpPut || op.TTL != 0):
		return badTxn("an expiry time is allowed only for a put without a ttl")
	case !op.ExpiresAt.IsZero() && (millis(op.ExpiresAt) < 1 || millis(op.ExpiresAt) > maxExpiresAt):
		return badTxn("the expiry time is out of range")
	case op.Kind == kv.OpTouch && op.TTL == 0:
		return badTxn("touch needs a ttl")
	case len(op.ContentType) > maxContentTypeBytes:
		return badTxn("a content type is longer than %d bytes", maxContentTypeBytes)
	case op.Kind == kv.OpRange && (op.Limit < 1 || op.Limit > kv.MaxRangeLimit):
		return badTxn("the limit of a range is 1 to %d", kv.MaxRangeLimit)
	case op.Kind == kv.OpDeleteRange && (op.Limit < 0 || op.Limit > kv.MaxTouchedKeys):
		return badTxn("the limit of a delete is at most %d", kv.MaxTouchedKeys)
	}
	return nil
}

// decodeTxn decodes a transaction. Its keys and values share the memory of the command, so code that keeps one for long
// must copy it.
func decodeTxn(d *decoder) (kv.Txn, error) {
	var t kv.Txn
	n := d.count(5)
	for range n {
		t.If = append(t.If, kv.Cond{
			Key: d.shared(), Target: kv.CondTarget(d.byte()), Op: kv.CondOp(d.byte()),
			Number: d.uvarint(), Value: d.bytes(),
		})
	}
	for _, ops := range []*[]kv.Op{&t.Then, &t.Else} {
		n := d.count(5)
		*ops = make([]kv.Op, 0, n)
		for range n {
			*ops = append(*ops, d.op())
		}
	}
	if err := d.end(); err != nil {
		return kv.Txn{}, fmt.Errorf("decode transaction: %w", err)
	}
	if err := validateTxn(t); err != nil {
		return kv.Txn{}, fmt.Errorf("decode transaction: %w", err)
	}
	return t, nil
}

func (d *decoder) op() kv.Op {
	op := kv.Op{Kind: kv.OpKind(d.byte())}
	flags := d.byte()
	if flags&^opFlags != 0 {
		d.fail()
	}
	op.Previous, op.Reverse, op.KeysOnly = flags&opPrevious != 0, flags&opReverse != 0, flags&opKeysOnly != 0
	if isRange(op.Kind) {
		op.Range = kv.Range{Start: d.string(), End: d.string()}
		limit := d.uvarint()
		if limit > kv.MaxTouchedKeys {
			d.fail()
		}
		op.Limit = int(limit)
		return op
	}
	op.Key, op.Value, op.ContentType = d.shared(), d.bytes(), d.string()
	ttl := d.uvarint()
	switch {
	case flags&opExpiresAt != 0:
		if ttl < 1 || ttl > maxExpiresAt {
			d.fail()
		}
		op.ExpiresAt = timeOf(ttl)
	case ttl > uint64(maxTTL/time.Millisecond):
		d.fail()
	default:
		op.TTL = time.Duration(ttl) * time.Millisecond
	}
	op.By = d.varint()
	return op
}

// initCommand is the body of cmdInit.
type initCommand struct {
	ClusterID   string             `json:"cluster_id"`
	ClusterName string             `json:"cluster_name"`
	Settings    kv.ClusterSettings `json:"settings"`
}

func encodeJSONCommand(kind byte, v any) []byte { return append([]byte{kind}, encodeJSON(v)...) }

// EncodeInit encodes the command that gives a new cluster its identity and settings. Only the first one that is applied
// has an effect.
func EncodeInit(clusterID, clusterName string, s kv.ClusterSettings) []byte {
	return encodeJSONCommand(cmdInit, initCommand{clusterID, clusterName, s})
}

// EncodeRecover encodes the command that gives a cluster recovered from a lost quorum its new id. The records of all
// members are deleted, because the lost members stay in the old cluster.
func EncodeRecover(clusterID string) []byte { return append([]byte{cmdRecover}, clusterID...) }

// EncodeLead encodes a new leader's first command. It moves the cluster clock forwards to clock, never backwards.
func EncodeLead(clock time.Time) []byte { return encodeNumbers(cmdLead, millis(clock)) }

// EncodeLevel encodes the command that raises the cluster's feature level.
func EncodeLevel(level uint64) []byte { return encodeNumbers(cmdLevel, level) }

func encodeNumbers(kind byte, numbers ...uint64) []byte {
	e := encoder{b: []byte{kind}}
	for _, n := range numbers {
		e.uvarint(n)
	}
	return e.b
}

// EncodeSettings encodes the command that changes cluster settings.
func EncodeSettings(c kv.SettingsChange) []byte { return encodeJSONCommand(cmdSettings, c) }

// EncodeMember encodes the command that stores a member record.
func EncodeMember(r kv.MemberRecord) []byte { return encodeJSONCommand(cmdMember, r) }

// EncodeCompact encodes the command that compacts the history before rev.
func EncodeCompact(rev kv.Revision) []byte { return encodeNumbers(cmdCompact, uint64(rev)) }

// EncodePin encodes the command that keeps the history from rev on for ttl.
func EncodePin(rev kv.Revision, ttl time.Duration) []byte {
	return encodeNumbers(cmdPin, uint64(rev), uint64(max(0, ttl)/time.Millisecond))
}

// EncodeUnpin encodes the command that ends a pin.
func EncodeUnpin(id string) []byte { return append([]byte{cmdUnpin}, id...) }

// EncodeOnce adds an idempotency key to a command. born is the cluster time in milliseconds at which a node received
// the request, 0 if unknown.
func EncodeOnce(o kv.Once, born uint64, cmd []byte) []byte {
	e := encoder{b: make([]byte, 0, len(cmd)+64)}
	e.byte(cmdOnce)
	e.once(o, born)
	return append(e.b, cmd...)
}
