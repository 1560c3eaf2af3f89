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

func checkAccess(d *codec.Decoder) kv.AccessChange {
	c := codec.FromJSON[kv.AccessChange](d)
	d.FailWith(c.Check())
	return c
}

// EncodeQuota encodes the command that changes the quota of a directory. It is idempotent.
func EncodeQuota(c kv.DirectoryQuota) []byte {
	return append(OfNumbers(KindQuota, c.Keys, c.Bytes), c.Directory...)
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

// EncodePin encodes the command that keeps the history from rev on for ttl.
func EncodePin(rev kv.Revision, ttl time.Duration) []byte {
	return OfNumbers(KindPin, uint64(rev), uint64(max(0, ttl)/time.Millisecond))
}

// Pin is the body of KindPin.
type Pin struct {
	Rev kv.Revision
	TTL uint64 // milliseconds
}

// DecodePin reads the body of KindPin.
func DecodePin(d *codec.Decoder) Pin { return Pin{d.Revision(), d.Uvarint()} }
