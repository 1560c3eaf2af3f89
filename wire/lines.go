package wire

import (
	"bytes"
	"errors"
	"reflect"
	"time"
	"unicode/utf8"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/settkv/sett/kv"
)

// NDJSON is the media type of bodies with one JSON value on each line.
const NDJSON = "application/x-ndjson"

// StreamMarker is a line of an export or a range stream that is not an item: the first line of an export, the last
// line, or the error that ended the stream early.
type StreamMarker struct {
	Begin bool `json:"begin,omitzero"`
	End   bool `json:"end,omitzero"`
	// Count is the number of items before the last line.
	Count    *uint64     `json:"count,omitzero"`
	Revision kv.Revision `json:"revision,omitzero"`
	// RequiresTokens is set in the first line of an export, or the first item elsewhere, if the cluster required tokens.
	RequiresTokens bool `json:"requires_tokens,omitzero"`
	// Prefix or PrefixBase64 is the common prefix of all keys in an export.
	Prefix       text     `json:"prefix,omitzero"`
	PrefixBase64 blob     `json:"prefix_base64,omitzero"`
	Error        *Problem `json:"error,omitzero"`
}

// ProtectedEnd replaces the last brace of an item to set RequiresTokens. A line of its own would break older readers.
const ProtectedEnd = `,"requires_tokens":true}`

// MarkItem gives the item at the end of buf a ProtectedEnd, if protected is set.
func MarkItem(buf []byte, protected bool) []byte {
	if !protected {
		return buf
	}
	return append(buf[:len(buf)-1], ProtectedEnd...)
}

// BeginExport returns the first line of an export of the keys with a prefix.
func BeginExport(rev kv.Revision, prefix string) StreamMarker {
	m := StreamMarker{Begin: true, Revision: rev}
	m.Prefix, m.PrefixBase64 = split(prefix)
	return m
}

// EndExport returns the last line of an export or a stream.
func EndExport(rev kv.Revision, count uint64) StreamMarker {
	return StreamMarker{End: true, Count: &count, Revision: rev}
}

// AppendPut appends the line of a bulk load that puts an item. It uses only Key, Value, ContentType and
// ExpiresAt.
func AppendPut(dst []byte, it *kv.Item) []byte {
	dst = appendValue(append(appendKey(append(dst, '{'), it.Key), ','), it.Value, loadsAsText(it.Value), nil)
	return append(appendAttributes(dst, it), "}\n"...)
}

// AppendDelete appends the line of a bulk load that deletes key.
func AppendDelete(dst []byte, key string) []byte {
	return append(appendNamed(append(dst, '{'), "delete", key, utf8.ValidString(key)), "}\n"...)
}

// LineParser parses the lines of bulk loads. It must not be used concurrently.
type LineParser struct {
	// Limits bounds the size of keys and values.
	Limits kv.ClusterSettings
	form   lineForm // reused, to save an allocation for each line
}

// Parse parses a line and rejects unknown fields. A line is one of these:
//
//   - A put: the JSON form of an item. Only the key and the value are required. A ttl may replace expires_at.
//     Revisions and version are ignored, so that an export can be loaded. m has its RequiresTokens.
//   - A leased key of an export, which has a lease and a revision. op is zero then: the lease is of another time or
//     cluster, and without it the key would never end. So is the claim of a job, whose fence no worker would have.
//   - A delete: {"delete": KEY} or {"delete_base64": KEY}.
//   - A StreamMarker, which may contain unknown fields. op.Kind is 0 then.
func (p *LineParser) Parse(line []byte) (op kv.Op, m StreamMarker, err error) {
	f := &p.form
	*f = lineForm{}
	if err := Parse(line, f); err != nil {
		return op, m, aboutLine(*kv.AsError(err))
	}
	if f.Begin || f.End || f.Error != nil {
		return op, f.StreamMarker, nil
	}
	m.RequiresTokens = f.RequiresTokens
	if op, err = f.op(); err == nil {
		held := op.Lease != 0 || (&kv.Item{ContentType: op.ContentType}).IsClaim()
		if held && f.CreateRevision|f.ModRevision != 0 {
			return kv.Op{}, m, nil
		}
		err = needsPlace(p.Limits.CheckOp(&op))
	}
	if err != nil {
		err = aboutLine(*kv.AsError(explain(&json.SemanticError{Err: err}, line)))
	}
	return op, m, err
}

// aboutLine returns e with words that fit a line, which is only a part of a body.
func aboutLine(e kv.Error) error {
	if e.Hint == kv.HintJSON {
		e.Reword("the JSON")
	}
	return &e
}

type lineForm struct {
	itemForm
	TTL          TTL  `json:"ttl"`
	Delete       text `json:"delete"`
	DeleteBase64 blob `json:"delete_base64"`
	StreamMarker
	Unknown jsontext.Value `json:",embed"`
}

func (f *lineForm) op() (op kv.Op, err error) {
	switch {
	case f.Unknown != nil:
		dec := jsontext.NewDecoder(bytes.NewReader(f.Unknown))
		_, _ = dec.ReadToken() // can't fail: the object was parsed before
		name, _ := dec.ReadToken()
		return op, badBody("has an unknown field %s; here it takes key, value, content_type, ttl, expires_at or lease "+
			"to put, delete to delete", Quote(name.String()))
	case f.Count != nil || f.Revision != 0 || f.Prefix != nil || f.PrefixBase64 != nil:
		return op, errors.New(`count, revision and prefix are for the lines with "begin" and "end"`)
	case f.Delete != nil || f.DeleteBase64 != nil:
		key := keyForm{f.Delete, f.DeleteBase64}
		f.Delete, f.DeleteBase64 = nil, nil
		if !reflect.ValueOf(f).Elem().IsZero() {
			return op, errors.New(`a line with "delete" has nothing else`)
		}
		op.Kind = kv.OpDelete
		op.Key, err = key.key()
		return op, err
	}
	op = kv.Op{Kind: kv.OpPut, ContentType: f.ContentType, TTL: time.Duration(f.TTL), Lease: kv.LeaseID(f.Lease)}
	if f.ExpiresAt != nil {
		if op.TTL != 0 {
			return op, errors.New("a line has a ttl or an expires_at, not both")
		}
		// The time is rounded up, like a ttl. A zero time would mean that the key never expires.
		op.ExpiresAt = f.ExpiresAt.Add(time.Millisecond - 1).Truncate(time.Millisecond)
		if op.ExpiresAt.IsZero() {
			op.ExpiresAt = op.ExpiresAt.Add(time.Millisecond)
		}
	}
	op.Key, op.Value, err = f.pair()
	return op, err
}
