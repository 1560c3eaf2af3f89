package command

import (
	"fmt"
	"math"
	"time"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

// Init is the body of KindInit.
type Init struct {
	ClusterID   string             `json:"cluster_id"`
	ClusterName string             `json:"cluster_name"`
	Settings    kv.ClusterSettings `json:"settings"`
	// EtcdID is the id of the cluster of etcd that this cluster continues. It needs feature.EtcdID.
	EtcdID uint64 `json:"etcd_id,omitempty"`
	// EtcdEnd goes with EtcdID, and needs feature.TakeoverEnd.
	EtcdEnd EtcdEntry `json:"etcd_end,omitzero"`
}

// EtcdEntry is a position in the log of etcd.
type EtcdEntry struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
}

// checkEtcdID accepts the only Init that a follower may send.
func checkEtcdID(d *codec.Decoder) Init {
	c := codec.FromJSON[Init](d)
	d.FailIf(c.EtcdID == 0 || c != Init{EtcdID: c.EtcdID, EtcdEnd: c.EtcdEnd})
	return c
}

func checkAccess(d *codec.Decoder) kv.AccessChange {
	c := codec.FromJSON[kv.AccessChange](d)
	d.FailWith(c.Check())
	return c
}

// describeAccess hides the hash of a password, and the Hash that goes with it. Together they sign the user's logins.
func describeAccess(d *codec.Decoder) string {
	const hidden = "(hidden)"
	body := []byte(d.Rest())
	var c kv.AccessChange
	if codec.DecodeJSON(body, &c) != nil {
		return codec.PreviewJSON(body)
	}
	if t := c.SetToken; t != nil && t.Password != "" {
		t.Password, t.Hash = hidden, [len(t.Hash)]byte{}
		body = codec.EncodeJSON(c)
	}
	if e := c.Edit; e != nil && e.Password != "" {
		e.Password, e.Hash = hidden, [len(e.Hash)]byte{}
		body = codec.EncodeJSON(c)
	}
	return codec.PreviewJSON(body)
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
	// ID needs feature.NamedPins. The pin replaces one with that id. Without it, the pin is named after its log position.
	ID string
}

// DecodePin reads the body of KindPin.
func DecodePin(d *codec.Decoder) Pin {
	p := Pin{Rev: d.Revision(), TTL: d.Uvarint()}
	if len(d.Buf) > 0 {
		p.ID = d.Text()
		d.FailIf(p.ID == "" || len(p.ID) > maxPinIDBytes)
	}
	return p
}

// maxPinIDBytes bounds the id of a pin, which is part of a stored key.
const maxPinIDBytes = 128

// EncodeNamedPin is EncodePin with a Pin.ID.
func EncodeNamedPin(id string, rev kv.Revision, ttl time.Duration) []byte {
	e := codec.Encoder{Buf: EncodePin(rev, ttl)}
	e.Text(id)
	return e.Buf
}

func describePin(d *codec.Decoder) string {
	p := DecodePin(d)
	if p.ID == "" {
		return fmt.Sprint(p.Rev, p.TTL)
	}
	return fmt.Sprintf("%d %d %q", p.Rev, p.TTL, p.ID)
}

// maxOwnerBytes bounds the owner of a restored lease, which is the name of a token.
const maxOwnerBytes = 1 << 10

// Grant is the body of KindGrant.
type Grant struct {
	ID kv.LeaseID
	// Random is set if the client has left the id to the cluster. ID is then a random number.
	Random bool
	TTL    uint64 // milliseconds
	Owner  string
}

// EncodeGrant encodes the command that grants a lease to the token with the name owner. If id is 0, the id is derived from
// the random number seed, and the command is idempotent. The ttl is rounded up to milliseconds. The result's only operation
// has the id as its Number.
func EncodeGrant(id kv.LeaseID, seed uint64, ttl time.Duration, owner string) []byte {
	e := codec.Encoder{Buf: []byte{KindGrant}}
	e.Bool(id == 0)
	if id == 0 {
		id = LargeID(seed)
	}
	e.Lease(id)
	e.Uvarint(uint64(kv.RoundTTL(ttl).Milliseconds()))
	e.Text(owner)
	return e.Buf
}

// LargeID returns a positive id of 16 hexadecimal digits that has the lower 62 bits of n.
func LargeID(n uint64) kv.LeaseID { return kv.LeaseID(n&math.MaxInt64 | 1<<62) }

// DecodeGrant reads and validates the body of KindGrant.
func DecodeGrant(d *codec.Decoder) Grant {
	g := Grant{Random: d.Bool(), ID: d.Lease(), TTL: d.Uvarint(), Owner: d.Text()}
	d.FailIf(g.ID == 0 || len(g.Owner) > maxOwnerBytes)
	d.FailIf(g.TTL < uint64(kv.MinLeaseTTL.Milliseconds()) || g.TTL > uint64(kv.MaxLeaseTTL.Milliseconds()))
	return g
}

func describeGrant(d *codec.Decoder) string {
	g := DecodeGrant(d)
	return fmt.Sprintf("%s for %d ms to %q", g.ID, g.TTL, g.Owner)
}

func describeLease(d *codec.Decoder) string { return d.Lease().String() }

// EndLeases is the body of KindEndLeases: the leases whose time has run out for the leader of Term.
type EndLeases struct {
	Term   uint64
	Leases []DueLease
}

// DueLease is a lease whose time has run out.
type DueLease struct {
	ID    kv.LeaseID
	Since codec.Position // the command that granted the lease, or last renewed it through the log
}

// Encode encodes the command.
func (x EndLeases) Encode() []byte {
	e := codec.Encoder{Buf: OfNumbers(KindEndLeases, x.Term, uint64(len(x.Leases)))}
	for _, l := range x.Leases {
		e.Lease(l.ID)
		e.Uvarint(l.Since.Index, l.Since.Sub)
	}
	return e.Buf
}

// DecodeEndLeases reads the body of KindEndLeases.
func DecodeEndLeases(d *codec.Decoder) EndLeases {
	x := EndLeases{Term: d.Uvarint()}
	for range d.Count(10) {
		x.Leases = append(x.Leases, DueLease{ID: d.Lease(), Since: codec.Position{Index: d.Uvarint(), Sub: d.Uvarint()}})
	}
	return x
}

func describeLeaseExpiry(d *codec.Decoder) string {
	x := DecodeEndLeases(d)
	text := fmt.Sprintf("of term %d:", x.Term)
	for _, l := range x.Leases {
		text += " " + l.ID.String()
	}
	return text
}

// NoBody reads the body of a command that has none.
func NoBody(*codec.Decoder) struct{} { return struct{}{} }
