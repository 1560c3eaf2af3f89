package wire

import (
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/settkv/sett/kv"
)

// AppendEvent appends the line of a watch for the event e. If previous is set, the line contains the item
// before the change. The caller must append EventEnd. next is used as in AppendItem.
func AppendEvent(dst []byte, e *kv.Event, previous bool, next func([]byte) []byte) []byte {
	dst = append(append(dst, `{"type":"`...), e.Type.String()...)
	dst = appendUint(dst, `","revision":`, uint64(e.Revision))
	dst = appendKey(append(dst, ','), e.Item.Key)
	if e.Type == kv.EventPut {
		dst = appendRest(appendValue(append(dst, ','), e.Item.Value, utf8.Valid(e.Item.Value), next), &e.Item)
	} else {
		dst = appendUint(dst, `,"mod_revision":`, uint64(e.Revision))
	}
	if previous {
		dst = AppendItem(append(dst, `,"previous":`...), e.Previous, next)
	}
	return appendAttribution(dst, e.Attribution)
}

// EventEnd returns the end of an event's line. last marks the last event of a revision.
func EventEnd(last bool) string {
	if last {
		return `,"last":true}`
	}
	return "}"
}

// AppendMark appends a line of a watch that has only a type and a revision. kind must need no escapes.
func AppendMark(dst []byte, kind string, rev kv.Revision) []byte {
	dst = append(append(dst, `{"type":"`...), kind...)
	return append(appendUint(dst, `","revision":`, uint64(rev)), '}')
}

// AppendProgress appends the line of a watch that reports that all events up to rev were sent.
func AppendProgress(dst []byte, rev kv.Revision) []byte {
	return AppendMark(dst, "progress", rev)
}

// AppendRestored appends the line of a watch that reports that a restore replaced all data at rev.
func AppendRestored(dst []byte, rev kv.Revision) []byte {
	return AppendMark(dst, "restored", rev)
}

// AppendBatch appends the lines of a watch for b, whose events belong to one revision. previous is as in AppendEvent.
func AppendBatch(dst []byte, b kv.WatchBatch, previous bool) []byte {
	switch {
	case b.Restored:
		return append(AppendRestored(dst, b.Revision), '\n')
	case b.Reset:
		return append(AppendMark(dst, "reset", b.Revision), '\n')
	case len(b.Events) == 0 && !b.Initial:
		return append(AppendProgress(dst, b.Revision), '\n')
	}
	for i, e := range b.Events {
		dst = append(append(AppendEvent(dst, e, previous, nil), EventEnd(i == len(b.Events)-1 && !b.Initial)...), '\n')
	}
	if b.Synced {
		dst = append(AppendMark(dst, "synced", b.Revision), '\n')
	}
	return dst
}

// WatchFailure is the last line of a watch that ends with an error.
type WatchFailure struct {
	Type           string       `json:"type"` // always "error"
	Code           kv.Code      `json:"code"`
	Detail         string       `json:"detail,omitzero"`
	OldestRevision *kv.Revision `json:"oldest_revision,omitzero"`
}

// WatchLine is a line of a watch. If Event and Err are nil and no flag is set, the line reports progress up
// to Revision.
type WatchLine struct {
	Revision kv.Revision
	// Event is a change. Last marks the last event of a revision.
	Event *kv.Event
	Last  bool
	// Restored reports that a restore has replaced the data.
	Restored bool
	// Reset precedes the current keys, and Synced follows them. Loading is a sign of life between the two.
	Reset, Loading, Synced bool
	// Err is the error that ended the watch.
	Err *kv.Error
}

// ParseWatchLine parses a line of a watch.
func ParseWatchLine(data []byte) (l WatchLine, err error) {
	var f struct {
		Revision kv.Revision `json:"revision"`
		readForm
		Previous *kv.Item `json:"previous"`
		Last     bool     `json:"last"`
		Attribution
		WatchFailure
	}
	if err := Unmarshal(data, &f); err != nil {
		return l, err
	}
	l.Revision, l.Last = f.Revision, f.Last
	e := &kv.Event{Revision: f.Revision, Previous: f.Previous}
	if !f.Time.IsZero() {
		e.Attribution = new(f.attribution())
	}
	switch f.Type {
	case "progress", "restored":
		l.Restored = f.Type == "restored"
		return l, nil
	case "reset", "loading", "synced":
		l.Reset = f.Type == "reset"
		l.Loading = f.Type == "loading"
		l.Synced = f.Type == "synced"
		return l, nil
	case "error":
		l.Err = (&Problem{Code: f.Code, Detail: f.Detail, OldestRevision: f.OldestRevision}).Err()
		return l, nil
	case "put":
		e.Type = kv.EventPut
	case "delete":
		e.Type = kv.EventDelete
	case "expire":
		e.Type = kv.EventExpire
	default:
		return l, fmt.Errorf("type %s", Quote(f.Type))
	}
	if f.Revision == 0 {
		return l, errors.New("an event without its revision")
	}
	e.Item, err = f.item()
	if e.Type != kv.EventPut {
		e.Item = kv.Item{Key: e.Item.Key}
	}
	l.Event = e
	return l, err
}
