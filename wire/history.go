package wire

import (
	"errors"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/settkv/sett/kv"
)

// AppendHistory appends a page of a key's history. Each change has the form of an event of a watch. cursor continues the
// history if h.More is set. next is used as in AppendItem, and is also called after each change.
func AppendHistory(dst []byte, h *kv.History, cursor string, next func([]byte) []byte) []byte {
	dst = appendUint(dst, `{"revision":`, uint64(h.Revision))
	dst = append(appendUint(dst, `,"oldest_revision":`, uint64(h.OldestRevision)), `,"changes":[`...)
	for i, e := range h.Changes {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(AppendEvent(dst, e, false, next), EventEnd(false)...)
		if next != nil {
			dst = next(dst)
		}
	}
	if !h.More {
		return append(dst, `],"more":false}`...)
	}
	return append(AppendString(append(dst, `],"more":true,"next":`...), cursor), '}')
}

// ParseHistory parses the output of AppendHistory.
func ParseHistory(data []byte) (h kv.History, cursor string, err error) {
	var f struct {
		Revision       kv.Revision      `json:"revision"`
		OldestRevision kv.Revision      `json:"oldest_revision"`
		Changes        []jsontext.Value `json:"changes"`
		More           bool             `json:"more"`
		Next           string           `json:"next"`
	}
	if err := Unmarshal(data, &f); err != nil {
		return h, "", err
	}
	if f.More && f.Next == "" {
		return h, "", errors.New("it reports another page without its position")
	}
	h = kv.History{Revision: f.Revision, OldestRevision: f.OldestRevision, More: f.More}
	for _, change := range f.Changes {
		l, err := ParseWatchLine(change)
		if err == nil && l.Event == nil {
			err = errors.New("a change is not a put, a delete or an expiry")
		}
		if err != nil {
			return kv.History{}, "", err
		}
		h.Changes = append(h.Changes, l.Event)
	}
	return h, f.Next, nil
}
