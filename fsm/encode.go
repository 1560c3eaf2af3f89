package fsm

import (
	"crypto/sha256"
	"time"

	"github.com/settkv/sett/internal/base/author"
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/internal/state/command"
	"github.com/settkv/sett/kv"
)

// Other packages make commands and read results with the functions of this file. internal/state/command has the formats.

// MaxCommandBytes bounds the size of one command.
const MaxCommandBytes = command.MaxBytes

// EncodeTxn encodes the command of a client's transaction, or rejects one that could never be applied.
// With a numbered idempotency key, the command needs the third feature level.
func EncodeTxn(t kv.Txn, receivedAt uint64) ([]byte, error) {
	return EncodeTxnBy(t, receivedAt, author.Author{})
}

// EncodeTxnBy is EncodeTxn with an author, for this module. Unless that is zero, the command needs the third feature level.
func EncodeTxnBy(t kv.Txn, receivedAt uint64, by author.Author) ([]byte, error) {
	return command.EncodeTxn(t, receivedAt, by)
}

// EncodeBy adds an author, as in EncodeTxnBy, to a command that has no idempotency key yet.
func EncodeBy(by author.Author, cmd []byte) []byte {
	return append(command.AppendAuthor(nil, by), cmd...)
}

// RecordsAuthors reports whether the cluster's feature level allows commands with an author.
func (f *FSM) RecordsAuthors() bool { return f.pub.Load().Level >= feature.Authors }

// EncodeOnce adds an idempotency key to a command.
func EncodeOnce(o kv.Idempotency, receivedAt uint64, cmd []byte) []byte {
	return command.EncodeOnce(o, receivedAt, cmd)
}

// EncodeAlias adds a second idempotency key to a command that has one.
func EncodeAlias(key string, cmd []byte) []byte { return command.EncodeAlias(key, cmd) }

// EncodeInit encodes the command that gives a new cluster its identity and settings. If the cluster has them already,
// the command only sets MaxRevisionKeys and the undo window, and only if they are unset. A cluster forms at the first feature
// level, which lacks these settings.
func EncodeInit(clusterID, clusterName string, s kv.ClusterSettings) []byte {
	return command.OfJSON(command.KindInit, command.Init{ClusterID: clusterID, ClusterName: clusterName, Settings: s})
}

// EncodeEtcdID encodes the command that makes a formed cluster the successor of a cluster of etcd. Only the first one counts.
func EncodeEtcdID(id uint64) []byte {
	return command.OfJSON(command.KindInit, command.Init{EtcdID: id})
}

// EncodeRecover encodes the command that gives a cluster recovered from a lost quorum its new id. The records of all
// members are deleted, because the lost members stay in the old cluster.
func EncodeRecover(clusterID string) []byte { return command.OfText(command.KindRecover, clusterID) }

// EncodeLead encodes a new leader's first command. It moves the cluster clock forwards to clock, never backwards.
func EncodeLead(clock time.Time) []byte {
	return command.OfNumbers(command.KindLead, codec.Millis(clock))
}

// EncodeSettings encodes the command that changes cluster settings.
func EncodeSettings(c kv.SettingsChange) []byte { return command.OfJSON(command.KindSettings, c) }

// EncodeMember encodes the command that stores a member record.
func EncodeMember(r kv.MemberRecord) []byte { return command.OfJSON(command.KindMember, r) }

// EncodeLevel encodes the command that raises the cluster's feature level.
func EncodeLevel(level uint64) []byte { return command.OfNumbers(command.KindLevel, level) }

// EncodeAccess encodes the command that changes policies and tokens.
func EncodeAccess(c kv.AccessChange) []byte { return command.OfJSON(command.KindAccess, c) }

// EncodeQuota encodes the command that changes the quota of a directory.
func EncodeQuota(c kv.DirectoryQuota) []byte { return command.EncodeQuota(c) }

// EncodeExpire encodes the command that deletes expired keys and stored results, oldest first, at most limit of each.
// limit is 1 to MaxExpire.
func EncodeExpire(limit int) []byte { return command.OfNumbers(command.KindExpire, uint64(limit)) }

// EncodePin encodes the command that keeps the history from rev on for ttl.
func EncodePin(rev kv.Revision, ttl time.Duration) []byte { return command.EncodePin(rev, ttl) }

// EncodeNamedPin is like EncodePin, but creates or replaces the pin with an id. It needs feature level 4.
func EncodeNamedPin(id string, rev kv.Revision, ttl time.Duration) []byte {
	return command.EncodeNamedPin(id, rev, ttl)
}

// EncodeUnpin encodes the command that ends a pin.
func EncodeUnpin(id string) []byte { return command.OfText(command.KindUnpin, id) }

// EncodeCompact encodes the command that compacts the history before rev, except for pinned revisions.
func EncodeCompact(rev kv.Revision) []byte {
	return command.OfNumbers(command.KindCompact, uint64(rev))
}

// EncodeCompactOnce is like EncodeCompact, but the command is rejected unless rev is higher than in every earlier
// EncodeCompactOnce command. Afterwards queries can't read revisions before rev, even pinned ones. With an undo
// window, the command removes no history.
func EncodeCompactOnce(rev kv.Revision) []byte {
	return command.OfNumbers(command.KindCompactOnce, uint64(rev))
}

// EncodeGrant encodes the command that grants a lease. If id is 0, it is derived from the random number seed.
func EncodeGrant(id kv.LeaseID, seed uint64, ttl time.Duration, owner string) []byte {
	return command.EncodeGrant(id, seed, ttl, owner)
}

// EncodeRenew encodes the command that renews a lease through the log. It is idempotent.
func EncodeRenew(id kv.LeaseID) []byte { return command.OfLease(command.KindRenew, id) }

// EncodeRevoke encodes the command that ends a lease and deletes its keys.
func EncodeRevoke(id kv.LeaseID) []byte { return command.OfLease(command.KindRevoke, id) }

// EncodeRestoreBegin encodes the command that begins a restore. id is a random number that identifies it. bytes is the
// expected size of the data, 0 if it is unknown.
func EncodeRestoreBegin(id, bytes uint64) []byte {
	return command.Restore{Step: command.RestoreBegin, ID: id, Bytes: bytes}.Encode()
}

// EncodeRestoreAbort encodes the command that ends a restore without an effect.
func EncodeRestoreAbort(id uint64) []byte {
	return command.Restore{Step: command.RestoreAbort, ID: id}.Encode()
}

// EncodeRestoreKeep encodes a command that keeps a restore from being ended as idle.
func EncodeRestoreKeep(id uint64) []byte {
	return command.Restore{Step: command.RestoreKeep, ID: id}.Encode()
}

// EncodeRestoreSwitch encodes the last command of a restore, which replaces the data of the cluster. seq is the number
// of RestoreLoads. rev is the revision of the backup, and sum identifies its files.
func EncodeRestoreSwitch(id, seq uint64, rev kv.Revision, sum [sha256.Size]byte) []byte {
	return command.Restore{Step: command.RestoreSwitch, ID: id, Seq: seq, Rev: rev, SHA256: sum}.Encode()
}

// EncodeRestoreExact is like EncodeRestoreSwitch, but the cluster continues at revision rev. The command is rejected
// unless that is above the cluster's revision. No entry may have a later one.
func EncodeRestoreExact(id, seq uint64, rev kv.Revision, sum [sha256.Size]byte) []byte {
	return command.Restore{Step: command.RestoreExact, ID: id, Seq: seq, Rev: rev, SHA256: sum}.Encode()
}

// EncodeRestoreAbove is like EncodeRestoreSwitch, but the cluster continues at revision rev, or at its next one if that
// is higher. It needs the fourth feature level.
func EncodeRestoreAbove(id, seq uint64, rev kv.Revision, sum [sha256.Size]byte) []byte {
	return command.Restore{Step: command.RestoreAbove, ID: id, Seq: seq, Rev: rev, SHA256: sum}.Encode()
}

// EncodeForgetReplaced encodes a command that discards the data before revision rev that restores have replaced. It
// needs the fourth feature level.
func EncodeForgetReplaced(rev kv.Revision) []byte {
	return command.Restore{Step: command.RestoreForget, Rev: rev}.Encode()
}

// RestoredBytes returns by how many bytes a command of a restore enlarges the store.
func RestoredBytes(cmd []byte) (n uint64, ok bool) { return command.RestoredBytes(cmd) }

// Check validates a command that another node has sent. If it is a transaction, Check returns that too.
func Check(cmd []byte) (t kv.Txn, err error) { return command.Check(cmd) }

// CommandLevel returns the feature level that a valid command needs.
func CommandLevel(cmd []byte) uint64 { return command.Level(cmd) }

// DescribeEntry returns a description of a log entry's data for people.
func DescribeEntry(data []byte) string { return command.DescribeEntry(data) }

// EncodePermitted encodes a command that applies cmd only if p still holds.
func EncodePermitted(p Permit, cmd []byte) []byte { return command.EncodePermitted(string(p), cmd) }

// AppendPermit appends the encoding of p to b.
func AppendPermit(b []byte, p Permit) []byte { return command.AppendPermit(b, string(p)) }

// CutPermit decodes the permit at the start of b and returns the bytes after it. ok is false if b is too short.
func CutPermit(b []byte) (p Permit, rest []byte, ok bool) {
	text, rest, ok := command.CutPermit(b)
	return Permit(text), rest, ok
}

// Result is the state machine's response to one command. If Err is set, the command was rejected and changed nothing.
type Result command.Result

// EncodeResult encodes the result of a client's command, or its error.
func EncodeResult(r *Result) []byte { return command.EncodeResult((*command.Result)(r)) }

// DecodeResult decodes the output of EncodeResult.
func DecodeResult(b []byte) (Result, error) {
	r, err := command.DecodeResult(b)
	return Result(r), err
}
