package fsm

import (
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// These commands have bodies of a general form. fsm/command has the formats, and encodes the other commands.

// EncodeBy adds an author to a command that has no idempotency key yet.
func EncodeBy(by request.Author, cmd []byte) []byte {
	return append(command.AppendAuthor(nil, by), cmd...)
}

// EncodeInit encodes the command that gives a new cluster its identity and settings. If the cluster has them already,
// the command only sets MaxRevisionKeys and the undo window, and only if they are unset. A cluster forms at the first feature
// level, which lacks these settings.
func EncodeInit(clusterID, clusterName string, s kv.ClusterSettings) []byte {
	return command.OfJSON(command.KindInit, command.Init{ClusterID: clusterID, ClusterName: clusterName, Settings: s})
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
func EncodeMember(r roster.MemberRecord) []byte { return command.OfJSON(command.KindMember, r) }

// EncodeLevel encodes the command that raises the cluster's feature level.
func EncodeLevel(level uint64) []byte { return command.OfNumbers(command.KindLevel, level) }

// EncodeAccess encodes the command that changes policies and tokens.
func EncodeAccess(c kv.AccessChange) []byte { return command.OfJSON(command.KindAccess, c) }

// EncodeExpire encodes the command that deletes expired keys and stored results, oldest first, at most limit of each.
// limit is 1 to MaxExpire.
func EncodeExpire(limit int) []byte { return command.OfNumbers(command.KindExpire, uint64(limit)) }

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

// EncodeForgetReplaced encodes a command that discards the data before revision rev that restores have replaced. It
// needs the fourth feature level.
func EncodeForgetReplaced(rev kv.Revision) []byte {
	return command.Restore{Step: command.RestoreForget, Rev: rev}.Encode()
}

// Result is the state machine's response to one command. If Err is set, the command was rejected and changed nothing.
type Result = command.Result
