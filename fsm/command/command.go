package command

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// The kinds of command, the first byte of each. The numbers are part of the format.
const (
	KindTxn      = 1  // a client's transaction
	KindLead     = 2  // a new leader: moves the cluster clock
	KindInit     = 3  // formation: cluster id, name and settings
	KindSettings = 4  // new cluster settings
	KindMember   = 5  // a member record
	KindCompact  = 6  // compact the history before a revision
	KindExpire   = 7  // delete keys that are due
	KindOnce     = 8  // another command with an idempotency key
	KindPin      = 9  // pin history
	KindUnpin    = 10 // end a pin
	KindLevel    = 11 // raise the feature level
	KindRecover  = 12 // recovery from a lost quorum: the new cluster id
	KindRestore  = 13 // a step of a restore; see restore.go
	KindAccess   = 14 // change policies and tokens
	KindQuota    = 15 // change the quota of a directory
	KindPermit   = 16 // another command with the permit of its caller

	KindPastTxn     = 17 // a transaction that reads a past revision
	KindCompactOnce = 18 // like KindCompact, but only beyond the last one
	KindGrant       = 19 // create a lease
	KindRenew       = 20 // renew a lease through the log
	KindRevoke      = 21 // end a lease
	KindEndLeases   = 22 // end leases whose time has run out

	KindAlias    = 23 // a KindOnce with a second idempotency key
	KindNumbered = 24 // a KindOnce whose key names a sequence, with a number in it
	KindAuthor   = 25 // another command with the author of its revision

	KindClock   = 26 // correct the time of day
	KindErase   = 27 // compact all history, and the values that the newest revision has replaced
	KindBackups = 28 // the record of the scheduled backups

	KindPolicyIf = 29 // a KindAccess with a condition on its policy
	KindQuotaIf  = 30 // a KindQuota with a condition

	KindStandby = 31 // a step of a standby or of its source; see standby.go
	KindRolling = 32 // the record of a rolling restore

	KindDeepQueues = 33 // the deep queues that were stored before the fifth feature level
	KindExpireKeys = 34 // like KindExpire, for the keys that it names
)

// MaxBytes bounds one command, staged or not. Invariant (bounded apply): it is a constant of the format, equal
// on every node, because nodes with different bounds would diverge.
const MaxBytes = 64 << 20

// kindInfo describes one kind of command. Its functions receive the command after the kind.
type kindInfo struct {
	Name string
	// level is the feature level that the command needs.
	level uint64
	// check validates a command that another node has forwarded, and returns its transaction if it has one. It is nil if
	// clients can't request the command.
	check    func(body []byte) (kv.Txn, error)
	describe func(*codec.Decoder) string
	// inParts is set if a command in chunks is decoded without joining them.
	inParts bool
	// keyless is set if the command commits between its steps, so that it can't have an idempotency key.
	keyless bool
}

// kinds has a row for each kind except KindOnce, KindPermit, KindAlias, KindNumbered and KindAuthor, which only wrap another command.
var kinds = [...]kindInfo{
	KindTxn: {
		Name: "txn", level: feature.Base, check: checkTxn, describe: describeTxn, inParts: true,
	},
	KindLead: {Name: "lead", level: feature.Base, describe: codec.DescribeNumbers},
	KindInit: {
		Name: "init", level: feature.Base, check: checking(checkEtcdID),
		describe: codec.DescribeJSON, keyless: true,
	},
	KindSettings: {
		Name: "settings", level: feature.Base, check: checking(codec.FromJSON[kv.SettingsChange]),
		describe: codec.DescribeJSON,
	},
	KindMember: {Name: "member", level: feature.Base, describe: codec.DescribeJSON},
	KindCompact: {
		Name: "compact", level: feature.Base, check: checking((*codec.Decoder).Revision), describe: codec.DescribeNumbers,
	},
	KindExpire: {Name: "expire", level: feature.Base, describe: codec.DescribeNumbers},
	KindPin: {
		Name: "pin", level: feature.Base, check: checking(DecodePin), describe: describePin,
	},
	KindUnpin: {
		Name: "unpin", level: feature.Base, check: checking((*codec.Decoder).Rest), describe: (*codec.Decoder).Rest,
	},
	KindLevel:   {Name: "level", level: feature.Base, describe: codec.DescribeNumbers},
	KindRecover: {Name: "recover", level: feature.Base, describe: (*codec.Decoder).Rest},
	KindRestore: {
		Name: "restore", level: feature.Base, check: checking(checkRestore),
		describe: describeRestore, keyless: true,
	},
	KindAccess: {
		Name: "access", level: feature.Base, check: checking(checkAccess),
		describe: describeAccess,
	},
	KindQuota: {
		Name: "quota", level: feature.Base, check: checking(checkQuota), describe: describeQuota,
	},

	KindPastTxn: {
		Name: "txn", level: feature.ExtendedTxns, check: checkTxn,
		describe: describeTxn, inParts: true,
	},
	KindCompactOnce: {
		Name: "compact once", level: feature.EtcdCompact, check: checking((*codec.Decoder).Revision),
		describe: codec.DescribeNumbers,
	},
	KindGrant: {Name: "grant", level: feature.Leases, check: checking(DecodeGrant), describe: describeGrant},
	KindRenew: {
		Name: "renew", level: feature.Leases, check: checking((*codec.Decoder).Lease), describe: describeLease,
	},
	KindRevoke: {
		Name: "revoke", level: feature.Leases, check: checking((*codec.Decoder).Lease), describe: describeLease,
	},
	KindEndLeases: {Name: "end leases", level: feature.Leases, describe: describeLeaseExpiry},

	KindClock: {Name: "clock", level: feature.TimeOfDay, describe: codec.DescribeNumbers},
	KindErase: {Name: "erase", level: feature.Erase, check: checking(NoBody), describe: (*codec.Decoder).Rest},
	KindBackups: {
		Name: "backups", level: feature.BackupRecord, check: checking(codec.FromJSON[Backups]), describe: codec.DescribeJSON,
	},

	KindPolicyIf: conditionalKind("policy if", checkAccess, describeAccess),
	KindQuotaIf:  conditionalKind("quota if", checkQuota, describeQuota),

	KindRolling: {Name: "rolling", level: feature.RollingRecord, check: checkRolling, describe: codec.DescribeJSON},

	KindStandby: {
		Name: "standby", level: feature.Standby, check: checkStandby, describe: describeStandby, keyless: true,
	},

	KindDeepQueues: {Name: "deep queues", level: feature.DeepQueues, describe: describeNames},
	KindExpireKeys: {Name: "expire keys", level: feature.ExpiryLanes, describe: describeNames},
}

// checking returns a kindInfo.check that accepts a body if decode reads all of it without a failure.
func checking[T any](decode func(*codec.Decoder) T) func([]byte) (kv.Txn, error) {
	return func(body []byte) (kv.Txn, error) {
		d := codec.Decoder{Buf: body}
		decode(&d)
		return kv.Txn{}, d.End()
	}
}

// Parsed is a parsed command: an optional permit, an optional idempotency key with an alias or a number, an optional author,
// the kind and the body.
type Parsed struct {
	*kindInfo
	Kind                                byte
	Permitted, Keyed, Aliased, Numbered bool
	Permit                              Permit
	Once                                OnceHead
	Alias                               Hash
	Number, Floor                       uint32
	Author                              request.Author // its name shares the memory of the command
	Body                                []byte
}

// Parse parses a command up to its body.
func Parse(cmd []byte) (c Parsed, err error) {
	d := codec.Decoder{Buf: cmd}
	kind := d.Byte()
	if kind == KindPermit {
		c.Permit, d.Buf, c.Permitted = CutPermit(d.Buf)
		kind = d.Byte()
	}
	if kind == KindAlias {
		c.Aliased, c.Alias, kind = true, DecodeHash(&d), d.Byte()
	} else if kind == KindNumbered {
		number, floor := d.Uvarint(), d.Uvarint()
		c.Numbered, c.Number, c.Floor, kind = true, uint32(number), uint32(floor), d.Byte()
		d.FailIf(max(number, floor) > math.MaxUint32 || !request.NumberedKey{Number: c.Number, Floor: c.Floor}.Valid() || kind != KindOnce)
	}
	if kind == KindOnce {
		c.Once = OnceHead{Hash: DecodeHash(&d), Request: DecodeHash(&d), ReceivedAt: d.Uvarint()}
		c.Keyed, kind = true, d.Byte()
	}
	if kind == KindAuthor {
		c.Author, kind = request.Author{Cause: kv.Cause(d.Byte()), Name: d.SharedText()}, d.Byte()
		d.FailIf(c.Author == request.Author{} || c.Author.Cause > kv.CauseUndo || len(c.Author.Name) > maxAuthorBytes)
	}
	d.FailIf(c.Aliased && (!c.Keyed || c.Alias == c.Once.Hash))
	if d.Err != nil || int(kind) >= len(kinds) || kinds[kind].Name == "" {
		// A node that skipped an unknown command would diverge from the others.
		return c, cmp.Or(d.Err, fmt.Errorf("command kind %d: %w", kind, kv.ErrUnknownVersion))
	}
	c.kindInfo, c.Kind, c.Body = &kinds[kind], kind, d.Buf
	return c, nil
}

// Check validates a command that another node has sent. It returns an error if clients may not request such a command, or if
// it cannot be applied and so would stop every node. If it is a transaction, Check returns that too.
func Check(cmd []byte) (kv.Txn, error) {
	t, err := Validate(cmd)
	if err != nil {
		return kv.Txn{}, kv.NotApplied(kv.CodeInvalidArgument,
			"another node has forwarded a malformed command: %v; run the same version of sett on all nodes", err)
	}
	return t, nil
}

// Validate is like Check, but returns the bare cause.
func Validate(cmd []byte) (t kv.Txn, err error) {
	c, err := Parse(cmd)
	if err == nil && (c.check == nil || c.Permitted || c.Keyed && c.keyless) {
		err = codec.ErrMalformed
	}
	if err == nil {
		t, err = c.check(c.Body)
	}
	return t, err
}

// BodyOf returns the body of a valid command.
func BodyOf(cmd []byte) []byte {
	c, _ := Parse(cmd) // an encoder has made it
	return c.Body
}

// OfNumbers encodes a command whose body consists of unsigned varints.
func OfNumbers(kind byte, numbers ...uint64) []byte {
	e := codec.Encoder{Buf: []byte{kind}}
	e.Uvarint(numbers...)
	return e.Buf
}

// OfJSON encodes a command whose body is v as JSON.
func OfJSON(kind byte, v any) []byte { return append([]byte{kind}, codec.EncodeJSON(v)...) }

// OfText encodes a command whose body is text, without its length.
func OfText(kind byte, text string) []byte { return append([]byte{kind}, text...) }

// OfLease encodes a command whose body is the id of a lease.
func OfLease(kind byte, id kv.LeaseID) []byte {
	return binary.BigEndian.AppendUint64([]byte{kind}, uint64(id))
}

// HashBytes is the size of a Hash.
const HashBytes = 16

// Hash is the hash of an idempotency key, or of a request.
type Hash [HashBytes]byte

// HashOnce returns a 16-byte hash of an idempotency key. A collision of two keys takes about 2^64 tries, and the hash
// of the request then still differs.
func HashOnce(key string) Hash {
	sum := sha256.Sum256([]byte(key))
	return Hash(sum[:HashBytes])
}

// OnceHead precedes a command that has an idempotency key.
type OnceHead struct {
	Hash       Hash
	Request    Hash
	ReceivedAt uint64 // cluster milliseconds at which a node received the request; 0: unknown
}

// EncodeOnce adds an idempotency key to a command. receivedAt is the cluster time in milliseconds at which a node
// received the request, 0 if unknown.
func EncodeOnce(o kv.Idempotency, receivedAt uint64, cmd []byte) []byte {
	e := codec.Encoder{Buf: make([]byte, 0, len(cmd)+64)}
	encodeOnceHead(&e, o, receivedAt)
	return append(e.Buf, cmd...)
}

// EncodeAlias adds a second idempotency key to a command that already has one. If a result is stored under either key,
// the command counts as a retry. A new result is stored under the second key only while authentication is off.
func EncodeAlias(key string, cmd []byte) []byte {
	h := HashOnce(key)
	return slices.Concat([]byte{KindAlias}, h[:], cmd)
}

func encodeOnceHead(e *codec.Encoder, o kv.Idempotency, receivedAt uint64) {
	h := HashOnce(o.Key)
	e.Byte(KindOnce)
	e.Buf = append(e.Buf, h[:]...)
	e.Buf = append(e.Buf, o.Request[:HashBytes]...)
	e.Uvarint(receivedAt)
}

// maxAuthorBytes is the length of the longest name of a user. A longer name of an author is truncated.
const maxAuthorBytes = 512

// AppendAuthor appends the author of the command that follows, unless a is zero. An idempotency key goes before it.
func AppendAuthor(b []byte, a request.Author) []byte {
	if a == (request.Author{}) {
		return b
	}
	e := codec.Encoder{Buf: append(b, KindAuthor, byte(a.Cause))}
	e.Text(a.Name[:min(len(a.Name), maxAuthorBytes)])
	return e.Buf
}

// DecodeHash reads a Hash.
func DecodeHash(d *codec.Decoder) (h Hash) {
	d.Hash(h[:])
	return h
}

// Permit names the rules that allowed a command. See fsm.Permit.
type Permit string

// AppendPermit appends the encoding of p to b.
func AppendPermit(b []byte, p Permit) []byte { return append(append(b, byte(len(p))), p...) }

// CutPermit decodes the permit at the start of b and returns the bytes after it. ok is false if b is too short.
func CutPermit(b []byte) (p Permit, rest []byte, ok bool) {
	if len(b) == 0 || len(b) <= int(b[0]) {
		return "", nil, false
	}
	end := 1 + int(b[0])
	return Permit(b[1:end]), b[end:], true
}

// EncodePermitted encodes a command that applies cmd only if p still holds.
func EncodePermitted(p Permit, cmd []byte) []byte {
	b := append(make([]byte, 0, 2+len(p)+len(cmd)), KindPermit)
	return append(AppendPermit(b, p), cmd...)
}
