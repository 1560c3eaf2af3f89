package command

import (
	"fmt"
	"time"

	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/kv"
)

// Init is the body of KindInit.
type Init struct {
	ClusterID   string             `json:"cluster_id"`
	ClusterName string             `json:"cluster_name"`
	Settings    kv.ClusterSettings `json:"settings"`
}

// EncodeInit encodes the command that gives a new cluster its identity and settings. If the cluster has them already,
// the command only sets MaxRevisionKeys, and only if that is unset. A cluster forms at the first feature level, which
// lacks this setting.
func EncodeInit(clusterID, clusterName string, s kv.ClusterSettings) []byte {
	return encodeJSONCommand(KindInit, Init{clusterID, clusterName, s})
}

// EncodeRecover encodes the command that gives a cluster recovered from a lost quorum its new id. The records of all
// members are deleted, because the lost members stay in the old cluster.
func EncodeRecover(clusterID string) []byte { return append([]byte{KindRecover}, clusterID...) }

// EncodeLead encodes a new leader's first command. It moves the cluster clock forwards to clock, never backwards.
func EncodeLead(clock time.Time) []byte { return encodeNumbers(KindLead, codec.Millis(clock)) }

// EncodeSettings encodes the command that changes cluster settings.
func EncodeSettings(c kv.SettingsChange) []byte { return encodeJSONCommand(KindSettings, c) }

// EncodeMember encodes the command that stores a member record.
func EncodeMember(r kv.MemberRecord) []byte { return encodeJSONCommand(KindMember, r) }

// EncodeLevel encodes the command that raises the cluster's feature level.
func EncodeLevel(level uint64) []byte { return encodeNumbers(KindLevel, level) }

// EncodeAccess encodes the command that changes policies and tokens.
func EncodeAccess(c kv.AccessChange) []byte { return encodeJSONCommand(KindAccess, c) }

func checkAccess(d *codec.Decoder) kv.AccessChange {
	c := codec.FromJSON[kv.AccessChange](d)
	d.FailWith(c.Check())
	return c
}

// EncodeQuota encodes the command that changes the quota of a directory. It is idempotent.
func EncodeQuota(c kv.DirectoryQuota) []byte {
	return append(encodeNumbers(KindQuota, c.Keys, c.Bytes), c.Directory...)
}

// DecodeQuota reads the body of KindQuota.
func DecodeQuota(d *codec.Decoder) kv.DirectoryQuota {
	return kv.DirectoryQuota{Quota: kv.Quota{Keys: d.Uvarint(), Bytes: d.Uvarint()}, Directory: d.Rest()}
}

func checkQuota(d *codec.Decoder) kv.DirectoryQuota {
	c := DecodeQuota(d)
	d.FailWith(kv.CheckDirectory(c.Directory))
	return c
}

func describeQuota(d *codec.Decoder) string {
	c := DecodeQuota(d)
	return fmt.Sprintf("of %q: %d keys, %d bytes", c.Directory, c.Keys, c.Bytes)
}

// EncodeExpire encodes the command that deletes expired keys and stored results, oldest first, at most limit of each. limit
// is 1 to 1000.
func EncodeExpire(limit int) []byte { return encodeNumbers(KindExpire, uint64(limit)) }

// EncodePin encodes the command that keeps the history from rev on for ttl.
func EncodePin(rev kv.Revision, ttl time.Duration) []byte {
	return encodeNumbers(KindPin, uint64(rev), uint64(max(0, ttl)/time.Millisecond))
}

// Pin is the body of KindPin.
type Pin struct {
	Rev kv.Revision
	TTL uint64 // milliseconds
}

// DecodePin reads the body of KindPin.
func DecodePin(d *codec.Decoder) Pin { return Pin{d.Revision(), d.Uvarint()} }

// EncodeUnpin encodes the command that ends a pin.
func EncodeUnpin(id string) []byte { return append([]byte{KindUnpin}, id...) }

// EncodeCompact encodes the command that compacts the history before rev, except for pinned revisions.
func EncodeCompact(rev kv.Revision) []byte { return encodeNumbers(KindCompact, uint64(rev)) }

// EncodeCompactOnce is like EncodeCompact, but the command is rejected unless rev is higher than in every earlier
// EncodeCompactOnce command. Afterwards queries can't read revisions before rev, even pinned ones.
func EncodeCompactOnce(rev kv.Revision) []byte { return encodeNumbers(KindCompactOnce, uint64(rev)) }
