package mvcc

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

// Describe returns a description of a key of a data set and of its value.
func Describe(k, v []byte) (string, error) {
	set, rest := SplitKey(k)
	switch {
	case k[0] == SpaceCurrent:
		r, err := DecodeRecord(v)
		return fmt.Sprintf("key %q of set %d: %v", rest, set, r), err
	case k[0] == SpaceCounters:
		var c Counter
		err := c.Decode(v)
		return fmt.Sprintf("directory %q of set %d: %v", rest, set, &c), err
	case k[0] == SpaceHistory:
		key, ok := KeyOfHistory(k)
		r, err := DecodeRecord(v)
		if !ok {
			err = codec.ErrMalformed
		}
		return fmt.Sprintf("history of %q of set %d: %v", key, set, r), err
	case k[0] == SpaceLeases && len(rest) == 0:
		return fmt.Sprintf("leases of set %d: %s", set, codec.DescribeNumbers(&codec.Decoder{Buf: v})), nil
	case k[0] == SpaceLeases:
		id, _, keyErr := splitLease(k)
		l, err := decodeLease(v)
		return fmt.Sprintf("lease %s of set %d: ttl %d ms, owner %q, renewable %t, since command %d of entry %d, stored end %d, %d keys of %d bytes",
			id, set, l.TTL, l.Owner, !l.Final, l.Since.Sub, l.Since.Index, l.Ends, l.Keys, l.KeyBytes), cmp.Or(keyErr, err)
	case k[0] == spaceAttached:
		id, key, err := splitLease(k)
		return fmt.Sprintf("lease %s of set %d has key %q", id, set, key), err
	case k[0] == SpacePieces:
		p, ok := SplitPieceKey(k)
		if !ok {
			return "", codec.ErrMalformed
		}
		return fmt.Sprintf("piece %d of value %d of revision %d of set %d: %d bytes", p.I, p.N, p.Rev, set, len(v)), nil
	case k[0] == SpaceChanges:
		b, err := DecodeBlock(k, v, true)
		if err != nil {
			return "", err
		}
		text := fmt.Sprintf("changes of revisions %d to %d of set %d, part %d, clock %d, written %d:", b.From, b.Last, set, b.part, b.Clock, b.Written)
		for _, c := range b.Changes {
			text += fmt.Sprintf(" %d %v %q,", c.Rev, c.Kind, c.Key)
		}
		for _, s := range b.signatures {
			text += fmt.Sprintf(" from %d at %d %v by %q,", s.rev, codec.Millis(b.Attribution(s.rev).Time), s.Cause, s.Name)
		}
		return text, nil
	case k[0] == spaceExpiry:
		ms, key, err := SplitTime(rest)
		return fmt.Sprintf("expiry at %d of %q of set %d", ms, key, set), err
	}
	return "", kv.ErrUnknownVersion
}

// String returns a description of the record for people.
func (r *Record) String() string {
	if r == nil {
		return "none"
	}
	text := fmt.Sprintf("revision %d, created %d, version %d, %q", r.Mod, r.Create, r.Version, r.ContentType)
	if r.PutVersion != 0 {
		text += fmt.Sprintf(", put as version %d", r.PutVersion)
	}
	if r.End != 0 {
		text += fmt.Sprintf(", ended %d", r.End)
	}
	if r.Expires != 0 {
		text += fmt.Sprintf(", expires %d", r.Expires)
	}
	if r.Lease != 0 {
		text += ", lease " + r.Lease.String()
	}
	if r.InPieces() {
		text += fmt.Sprintf(", %d bytes in pieces", r.Size)
		for _, u := range r.Runs {
			text += fmt.Sprintf(" %d to %d of value %d of revision %d,", u.First, u.First+u.Count-1, u.N, u.Rev)
		}
		return strings.TrimSuffix(text, ",")
	}
	return text + ", " + codec.Preview(r.Value)
}
