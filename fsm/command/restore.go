package command

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

// A restore is a series of commands. They bring the entries of a backup into a data set of its own, which clients do not read.
// The last command makes it the data set of all clients, in one commit and at the same log index on every node. Each
// node removes the old data set at its own pace: after a RestoreForget, or at once below the fourth feature level.
//
// The commands have a restore's id and a sequence number, so that they can be retried after a lost response.
// RestoreExact is rejected unless its revision is above the cluster's. RestoreAbove needs the fourth feature level.
// Changes of tokens and policies may follow the body of each kind of switch; see EncodeSwitchAccess.
const (
	RestoreBegin  = 1 // the command's second byte; body: id, expected size
	RestoreLoad   = 2 // body: id, sequence number, entries up to the end of the command
	RestoreSwitch = 3 // body: id, sequence number, revision of the backup, SHA-256 of its files
	RestoreAbort  = 4 // body: id
	RestoreKeep   = 5 // body: id; keeps an idle restore alive
	RestoreExact  = 6 // like RestoreSwitch, but the cluster continues at exactly the backup's revision
	RestoreAbove  = 7 // like RestoreSwitch, but the cluster continues at the given revision or a higher one
	RestoreForget = 8 // body: an unused id, a revision; discards the replaced data before that revision
	RestoreOrigin = 9 // body: id, revision and cluster id of the backup; follows the switch

	RestoreOfStandby = 10 // body: id; the switch sets role.Record.Restored; only version 0.3.0 proposes it
)

// Restore is a command of a restore without its entries. The step decides which fields are set.
type Restore struct {
	Step           byte
	ID, Seq, Bytes uint64
	Rev            kv.Revision
	SHA256         [sha256.Size]byte
	ClusterID      string
}

// Encode encodes the command. AppendRestoreEntry adds the entries of a load.
func (c Restore) Encode() []byte {
	e := codec.Encoder{Buf: binary.BigEndian.AppendUint64([]byte{KindRestore, c.Step}, c.ID)}
	switch c.Step {
	case RestoreBegin:
		e.Uvarint(c.Bytes)
	case RestoreLoad:
		e.Uvarint(c.Seq)
	case RestoreForget:
		e.Uvarint(uint64(c.Rev))
	case RestoreOrigin:
		e.Uvarint(uint64(c.Rev))
		e.Text(c.ClusterID)
	case RestoreSwitch, RestoreExact, RestoreAbove:
		e.Uvarint(c.Seq, uint64(c.Rev))
		e.Buf = append(e.Buf, c.SHA256[:]...)
	}
	return e.Buf
}

// DecodeRestore decodes a command of a restore. It leaves the entries of a load, or the changes of a switch, in d.
func DecodeRestore(d *codec.Decoder) Restore {
	c := Restore{Step: d.Byte(), ID: d.Uint64()}
	switch c.Step {
	case RestoreAbort, RestoreKeep, RestoreOfStandby:
	case RestoreBegin:
		c.Bytes = d.Uvarint()
	case RestoreLoad:
		c.Seq = d.Uvarint()
		return c
	case RestoreForget:
		c.Rev = d.Revision()
	case RestoreOrigin:
		c.Rev, c.ClusterID = d.Revision(), string(d.Bytes())
	case RestoreSwitch, RestoreExact, RestoreAbove:
		c.Seq, c.Rev = d.Uvarint(), d.Revision()
		d.Hash(c.SHA256[:])
		return c
	default:
		d.Fail()
	}
	d.FailWith(d.End())
	return c
}

// GrowingRestore decodes a command that begins a restore or loads entries. ok is false for other commands.
func GrowingRestore(cmd []byte) (c Restore, entries []byte, ok bool) {
	d := codec.Decoder{Buf: cmd}
	if kind := d.Byte(); kind != KindRestore && (kind != KindStandby || DecodeStandby(&d).Step != StandbyCopy) {
		return c, nil, false
	}
	c = DecodeRestore(&d)
	return c, d.Buf, c.Step == RestoreBegin || c.Step == RestoreLoad
}

// checkRestore validates a command of a restore.
func checkRestore(d *codec.Decoder) Restore {
	c := DecodeRestore(d)
	for c.Switches() && len(d.Buf) > 0 {
		DecodeSwitchAccess(d)
	}
	for len(d.Buf) > 0 {
		if _, ok := DecodeRestoredTake(d); !ok {
			DecodeRestoreEntry(d)
		}
	}
	return c
}

func describeRestore(d *codec.Decoder) string {
	return fmt.Sprintf("step %d of %x, %d bytes", d.Byte(), d.Uint64(), len(d.Buf))
}

// The flags of an entry of a RestoreLoad. All but the first need feature level 2.
const (
	restoredDeleted = 1 << iota
	restoredLeased
	restoredExact // the entry has its revisions, and its lease can be renewed
	// These need feature level 5.
	restoredPutAgain // the entry ends with a PutVersion
	restoredTake     // see AppendRestoredTake
	restoredFlags    = 1<<iota - 1
)

// AppendRestoreEntry appends a valid entry to a load.
func AppendRestoreEntry(cmd []byte, en *kv.BackupEntry, exact bool) []byte {
	e, it := codec.Encoder{Buf: cmd}, &en.Item
	leased := it.Lease != 0 && !en.Deleted
	e.Flags(en.Deleted, leased, exact, it.PutVersion != 0 && !en.Deleted)
	e.Text(it.Key)
	if en.Deleted {
		return e.Buf
	}
	e.Uvarint(it.Version)
	e.Text(it.ContentType)
	e.Uvarint(codec.Millis(it.ExpiresAt))
	e.Bytes(it.Value)
	if leased {
		e.Lease(it.Lease)
		e.Uvarint(uint64(en.LeaseTTL.Milliseconds()))
		e.Text(en.LeaseOwner)
	}
	if exact {
		e.Uvarint(uint64(it.CreateRevision), uint64(it.ModRevision))
	}
	if it.PutVersion != 0 {
		e.Uvarint(it.PutVersion)
	}
	return e.Buf
}

// RestoredTake gives a job that a restore has loaded a higher version, and keeps its value. Rev is its new mod
// revision, or 0 unless the restore is exact.
type RestoredTake struct {
	Key     string
	Version uint64
	Rev     kv.Revision
}

// AppendRestoredTake appends t to a load, in place of an entry.
func AppendRestoredTake(cmd []byte, t RestoredTake) []byte {
	e := codec.Encoder{Buf: append(cmd, restoredTake)}
	e.Text(t.Key)
	e.Uvarint(t.Version, uint64(t.Rev))
	return e.Buf
}

// DecodeRestoredTake decodes the next part of a load, unless that is an entry.
func DecodeRestoredTake(d *codec.Decoder) (t RestoredTake, ok bool) {
	if len(d.Buf) == 0 || d.Buf[0] != restoredTake {
		return t, false
	}
	d.Byte()
	t = RestoredTake{Key: d.Text(), Version: min(d.Uvarint(), kv.MaxRestoredCount), Rev: d.Revision()}
	d.FailIf(t.Key == "" || len(t.Key) > kv.MaxKeyBytesBound || t.Version == 0)
	return t, true
}

// ValidateEntry returns an error if an entry of a backup can't be stored. It may be a lease without a key.
func ValidateEntry(en *kv.BackupEntry, exact bool) error {
	it, expires := &en.Item, codec.Millis(en.Item.ExpiresAt)
	switch {
	case en.Deleted:
	case it.Lease != 0 && (kv.CheckLeaseTTL(en.LeaseTTL) != nil || len(en.LeaseOwner) > maxOwnerBytes || expires != 0):
		return kv.NotApplied(kv.CodeInvalidArgument, "the backup contains the lease %s, whose time to live or owner is out of range, or whose key has an expiry too", it.Lease)
	case it.Lease != 0 && it.Key == "":
		return nil
	case exact && (it.CreateRevision == 0 || it.CreateRevision > it.ModRevision):
		return kv.NotApplied(kv.CodeInvalidArgument, "the backup contains a key that was created at revision %d and changed at revision %d", it.CreateRevision, it.ModRevision)
	}
	switch {
	case it.Key == "" || len(it.Key) > kv.MaxKeyBytesBound:
		return kv.NotApplied(kv.CodeInvalidArgument, "the backup contains a key of %d bytes; keys have 1 to %d", len(it.Key), kv.MaxKeyBytesBound)
	case len(it.Value) > kv.MaxValueBytesBound:
		return kv.NotApplied(kv.CodeTooLarge, "the backup contains a value of %d bytes, more than %d", len(it.Value), kv.MaxValueBytesBound)
	case len(it.ContentType) > MaxContentTypeBytes || expires > maxExpiresAt:
		return kv.NotApplied(kv.CodeInvalidArgument, "the backup contains a key whose content type or expiry is out of range")
	}
	return nil
}

// DecodeRestoreEntry decodes and validates the next entry of a load. Its key is empty for a lease without keys. Unless
// exact is set, it has no revisions.
func DecodeRestoreEntry(d *codec.Decoder) (en kv.BackupEntry, exact bool) {
	flags, it := d.Flags(restoredFlags&^restoredTake), &en.Item
	it.Key, en.Deleted, exact = d.Text(), flags&restoredDeleted != 0, flags&restoredExact != 0
	if en.Deleted {
		return en, exact
	}
	it.Version, it.ContentType = min(d.Uvarint(), kv.MaxRestoredCount), d.Text()
	expires, ttl := d.Uvarint(), uint64(0)
	it.ExpiresAt, it.Value = codec.TimeOf(expires), d.Bytes()
	if flags&restoredLeased != 0 {
		it.Lease, ttl, en.LeaseOwner = d.Lease(), d.Uvarint(), d.Text()
		en.LeaseTTL = time.Duration(ttl) * time.Millisecond
		d.FailIf(it.Lease == 0)
	}
	if exact {
		it.CreateRevision, it.ModRevision = d.Revision(), d.Revision()
	}
	if flags&restoredPutAgain != 0 {
		it.PutVersion = min(d.Uvarint(), it.Version)
	}
	d.FailIf(expires > maxExpiresAt || ttl > uint64(kv.MaxLeaseTTL.Milliseconds()) || ValidateEntry(&en, exact) != nil)
	return en, exact
}
