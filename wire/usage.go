package wire

import (
	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/settkv/sett/kv"
)

// Usage is the JSON form of what directories hold. Next continues the list, if the limit has ended it.
type Usage struct {
	Revision    kv.Revision `json:"revision"`
	Directories []Directory `json:"directories"`
	Next        string      `json:"next,omitzero"`
}

// Directory is the JSON form of a kv.Usage.
type Directory struct {
	Prefix       text     `json:"prefix,omitzero"`
	PrefixBase64 blob     `json:"prefix_base64,omitzero"`
	Keys         uint64   `json:"keys"`
	Bytes        uint64   `json:"bytes"`
	Quota        kv.Quota `json:"quota,omitzero"`
}

// NewUsage returns the JSON form of list.
func NewUsage(list []kv.Usage, rev kv.Revision) Usage {
	f := Usage{Revision: rev, Directories: make([]Directory, len(list))}
	for i, u := range list {
		d := &f.Directories[i]
		d.Prefix, d.PrefixBase64 = split(u.Directory)
		d.Keys, d.Bytes, d.Quota = u.Keys, u.Bytes, u.Quota
	}
	return f
}

// List returns what f describes.
func (f *Usage) List() ([]kv.Usage, error) {
	return mapped(f.Directories, func(d Directory) kv.Usage {
		return kv.Usage{Directory: either(d.Prefix, d.PrefixBase64), Keys: d.Keys, Bytes: d.Bytes, Quota: d.Quota}
	}), nil
}

// Quotas is the JSON form of all quotas.
type Quotas struct {
	Quotas []Quota `json:"quotas"`
}

// NewQuotas returns the list of all quotas.
func NewQuotas(quotas []kv.DirectoryQuota) Quotas { return Quotas{mapped(quotas, NewQuota)} }

// Quota is the JSON form of a kv.DirectoryQuota.
type Quota struct {
	Prefix       text `json:"prefix,omitzero"`
	PrefixBase64 blob `json:"prefix_base64,omitzero"`
	kv.Quota
}

// UnmarshalJSONFrom implements json.UnmarshalerFrom. It accepts a size with a unit for the bytes.
func (f *Quota) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	type plain Quota // without this method
	typed := struct {
		*plain
		Bytes *limit `json:"bytes"`
	}{(*plain)(f), (*limit)(&f.Bytes)}
	return json.UnmarshalDecode(dec, &typed)
}

// NewQuota returns the JSON form of q.
func NewQuota(q kv.DirectoryQuota) Quota {
	f := Quota{Quota: q.Quota}
	f.Prefix, f.PrefixBase64 = split(q.Directory)
	return f
}

// DirectoryQuota returns the quota that f describes.
func (f *Quota) DirectoryQuota() (kv.DirectoryQuota, error) {
	name, err := join(f.Prefix, f.PrefixBase64)
	if err != nil {
		return kv.DirectoryQuota{}, badBody("has a bad prefix: %v", err)
	}
	if name == nil {
		return kv.DirectoryQuota{}, badBody(`needs a prefix, such as "app/", or "" for all keys`)
	}
	q := kv.DirectoryQuota{Directory: string(name), Quota: f.Quota}
	return q, kv.CheckDirectory(q.Directory)
}
