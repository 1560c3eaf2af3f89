package wire

import (
	"slices"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// LeaseID is the id of a lease. In JSON it is a string of hexadecimal digits, or "none" for 0.
type LeaseID kv.LeaseID

// ParseLease parses the id of a lease in a place where "none" is allowed too.
func ParseLease(v string) (kv.LeaseID, error) {
	if input.Word(v) == "none" {
		return 0, nil
	}
	return kv.ParseLeaseID(v)
}

// UnmarshalJSONFrom implements json.UnmarshalerFrom. It rejects a number, which would look decimal.
func (l *LeaseID) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	var t text
	if err := t.UnmarshalJSONFrom(dec); err != nil {
		return err
	}
	id, err := ParseLease(string(t))
	*l = LeaseID(id)
	return needsPlace(err)
}

// MarshalJSONTo implements json.MarshalerTo.
func (l LeaseID) MarshalJSONTo(enc *jsontext.Encoder) error {
	if l == 0 {
		return enc.WriteToken(jsontext.String("none"))
	}
	return enc.WriteToken(jsontext.String(kv.LeaseID(l).String()))
}

// Span is a duration whose bounds the receiver checks. In JSON it is a string such as "10s", or a number of seconds.
type Span time.Duration

// UnmarshalJSONFrom implements json.UnmarshalerFrom.
func (s *Span) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	return readScalar(dec, (*time.Duration)(s), takesDuration, quoting(input.Duration))
}

// MarshalJSONTo implements json.MarshalerTo.
func (s Span) MarshalJSONTo(enc *jsontext.Encoder) error { return TTL(s).MarshalJSONTo(enc) }

type (
	// Grant is the request for a lease, and the response to a grant or a renewal. A request needs no ID.
	Grant struct {
		ID  LeaseID `json:"id,omitzero"`
		TTL Span    `json:"ttl"`
	}
	// Lease is the JSON form of a kv.Lease. Keys that are not valid UTF-8 are in KeysBase64.
	Lease struct {
		Grant
		Remaining  Span   `json:"remaining"`
		Owner      string `json:"owner,omitzero"`
		KeyCount   uint64 `json:"key_count"`
		Keys       []text `json:"keys,omitzero"`
		KeysBase64 []blob `json:"keys_base64,omitzero"`
	}
	// Leases is a page of leases. If More is set, Next is the parameter "after" of the following page.
	Leases struct {
		Leases []Lease `json:"leases"`
		More   bool    `json:"more"`
		Next   LeaseID `json:"next,omitzero"`
	}
)

// NewGrant returns the response to the grant or the renewal of l.
func NewGrant(l kv.Lease) Grant { return Grant{LeaseID(l.ID), Span(l.TTL)} }

// NewLease returns the JSON form of l. It has the field "keys" if keys is set.
func NewLease(l kv.Lease, keys bool) Lease {
	f := Lease{Grant: NewGrant(l), Remaining: Span(l.Remaining.Truncate(time.Millisecond)), Owner: l.Owner, KeyCount: l.KeyCount}
	if keys {
		f.Keys = []text{}
	}
	for _, key := range l.Keys {
		if t, b := split(key); t != nil {
			f.Keys = append(f.Keys, t)
		} else {
			f.KeysBase64 = append(f.KeysBase64, b)
		}
	}
	return f
}

// NewLeases returns a page of leases.
func NewLeases(list []kv.Lease, more bool) Leases {
	page := Leases{Leases: mapped(list, func(l kv.Lease) Lease { return NewLease(l, false) }), More: more}
	if more {
		page.Next = page.Leases[len(list)-1].ID
	}
	return page
}

// Lease returns the lease that f describes.
func (f Lease) Lease() kv.Lease {
	l := kv.Lease{ID: kv.LeaseID(f.ID), TTL: time.Duration(f.TTL), Remaining: time.Duration(f.Remaining), Owner: f.Owner, KeyCount: f.KeyCount}
	for _, key := range f.Keys {
		l.Keys = append(l.Keys, string(key))
	}
	for _, key := range f.KeysBase64 {
		l.Keys = append(l.Keys, string(key))
	}
	slices.Sort(l.Keys)
	return l
}
