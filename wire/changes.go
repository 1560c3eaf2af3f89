package wire

import (
	"cmp"
	"time"

	"github.com/settkv/sett/kv"
)

// Attribution is the JSON form of a kv.Attribution. Its fields stand among those of a change.
type Attribution struct {
	Time        time.Time `json:"time,omitzero"`
	Approximate bool      `json:"approximate,omitzero"`
	Author      string    `json:"author,omitzero"`
	Cause       string    `json:"cause,omitzero"` // absent for an ordinary write
}

func newAttribution(a kv.Attribution) Attribution {
	f := Attribution{Time: a.Time, Approximate: a.Approximate, Author: a.Author}
	if a.Cause != kv.CauseRequest {
		f.Cause = a.Cause.String()
	}
	return f
}

func (f *Attribution) attribution() kv.Attribution {
	return kv.Attribution{Time: f.Time, Approximate: f.Approximate, Author: f.Author, Cause: kv.ParseCause(f.Cause)}
}

// appendAttribution appends the fields of a, which may be nil, to an object that has others.
func appendAttribution(dst []byte, a *kv.Attribution) []byte {
	if a == nil {
		return dst
	}
	object, err := Marshal(newAttribution(*a))
	if err != nil || len(object) == len("{}") { // only a time after the year 9999 fails
		return dst
	}
	return append(append(dst, ','), object[1:len(object)-1]...)
}

// RevisionAt is the response to GET /v1/revision.
type RevisionAt struct {
	Revision kv.Revision `json:"revision,omitzero"` // absent if the request names no time
	Now      time.Time   `json:"now"`
}

// Changes is the JSON form of a kv.Changes.
type Changes struct {
	Revision       kv.Revision       `json:"revision"`
	OldestRevision kv.Revision       `json:"oldest_revision"`
	OldestTime     time.Time         `json:"oldest_time,omitzero"`
	Revisions      []RevisionSummary `json:"revisions"`
	Next           kv.Revision       `json:"next,omitzero"`
}

// RevisionSummary is the JSON form of a kv.RevisionSummary.
type RevisionSummary struct {
	Revision kv.Revision `json:"revision"`
	Attribution
	Created      uint64       `json:"created,omitzero"`
	Updated      uint64       `json:"updated,omitzero"`
	Deleted      uint64       `json:"deleted,omitzero"`
	Expired      uint64       `json:"expired,omitzero"`
	Prefix       text         `json:"prefix,omitzero"`
	PrefixBase64 blob         `json:"prefix_base64,omitzero"`
	Keys         []ChangedKey `json:"keys"`
	OnlyClaims   bool         `json:"only_claims,omitzero"`
}

// ChangedKey is the JSON form of a kv.ChangedKey.
type ChangedKey struct {
	Key       text          `json:"key,omitzero"`
	KeyBase64 blob          `json:"key_base64,omitzero"`
	Kind      kv.ChangeKind `json:"kind"`
}

// either returns the content of the one of two fields of a response that is set.
func either(t text, b blob) string { return cmp.Or(string(t), string(b)) }

// NewChanges returns the JSON form of c.
func NewChanges(c kv.Changes) Changes {
	return Changes{c.Revision, c.OldestRevision, c.OldestTime, mapped(c.Revisions, NewRevisionSummary), c.Next}
}

// NewRevisionSummary returns the JSON form of r.
func NewRevisionSummary(r kv.RevisionSummary) RevisionSummary {
	f := RevisionSummary{
		Revision: r.Revision, Attribution: newAttribution(r.Attribution),
		Created: r.Created, Updated: r.Updated, Deleted: r.Deleted, Expired: r.Expired, OnlyClaims: r.OnlyClaims,
	}
	f.Prefix, f.PrefixBase64 = split(r.Prefix)
	f.Keys = mapped(r.Keys, func(k kv.ChangedKey) ChangedKey {
		key, encoded := split(k.Key)
		return ChangedKey{key, encoded, k.Kind}
	})
	return f
}

// Changes returns the page that f describes.
func (f *Changes) Changes() kv.Changes {
	summary := func(r RevisionSummary) kv.RevisionSummary {
		return kv.RevisionSummary{
			Revision: r.Revision, Attribution: r.attribution(), Prefix: either(r.Prefix, r.PrefixBase64),
			Created: r.Created, Updated: r.Updated, Deleted: r.Deleted, Expired: r.Expired, OnlyClaims: r.OnlyClaims,
			Keys: mapped(r.Keys, func(k ChangedKey) kv.ChangedKey { return kv.ChangedKey{Key: either(k.Key, k.KeyBase64), Kind: k.Kind} }),
		}
	}
	return kv.Changes{Revision: f.Revision, OldestRevision: f.OldestRevision, OldestTime: f.OldestTime, Revisions: mapped(f.Revisions, summary), Next: f.Next}
}

// UndoLine is a line of the response to an undo. The first one has Begin, From and To. Each of the next has a key. The last one
// has End and the result, or Error.
type UndoLine struct {
	Begin bool        `json:"begin,omitzero"`
	End   bool        `json:"end,omitzero"`
	From  kv.Revision `json:"from,omitzero"`
	To    kv.Revision `json:"to,omitzero"`

	Key       text          `json:"key,omitzero"`
	KeyBase64 blob          `json:"key_base64,omitzero"`
	Action    kv.UndoAction `json:"action,omitzero"`
	Reason    kv.SkipReason `json:"reason,omitzero"`
	StateAt   kv.Revision   `json:"state_at,omitzero"`

	Returned  uint64        `json:"returned,omitzero"`
	Reverted  uint64        `json:"reverted,omitzero"`
	Removed   uint64        `json:"removed,omitzero"`
	Skipped   uint64        `json:"skipped,omitzero"`
	Revisions []kv.Revision `json:"revisions,omitzero"`
	Torn      kv.Revision   `json:"torn,omitzero"`
	Error     *Problem      `json:"error,omitzero"`
}

// NewUndoKey returns the line for k.
func NewUndoKey(k kv.UndoKey) UndoLine {
	l := UndoLine{Action: k.Action, Reason: k.Reason, StateAt: k.StateAt}
	l.Key, l.KeyBase64 = split(k.Key)
	return l
}

// UndoKey returns the key of a line that has an Action.
func (l *UndoLine) UndoKey() kv.UndoKey {
	return kv.UndoKey{Key: either(l.Key, l.KeyBase64), Action: l.Action, Reason: l.Reason, StateAt: l.StateAt}
}

// EndUndo returns the last line of an undo that is complete.
func EndUndo(r kv.UndoResult) UndoLine {
	return UndoLine{
		End: true, From: r.From, To: r.To, Revisions: r.Revisions, Torn: r.Torn,
		Returned: r.Returned, Reverted: r.Reverted, Removed: r.Removed, Skipped: r.Skipped,
	}
}
