package fsm

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot"
)

// PrintState prints the state of a data store for people: what its label and its newest commit contain, and the metadata.
func PrintState(w io.Writer, l snapshot.Label, r *engine.Reader) error {
	if l.State != nil {
		if s, err := decodeStaging(l.State); err != nil {
			fmt.Fprintln(w, "unfinished commands:", err)
		} else {
			fmt.Fprintf(w, "unfinished commands: %d, %d bytes, of term %d\n", len(s.staged), s.waiting, s.term)
		}
	}
	s, err := decodeState(r.State())
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "state: applied entry %d of term %d, feature level %d, cluster time %s\n",
		s.whole(), s.term, s.level, time.UnixMilli(int64(s.clock)).UTC().Format(time.RFC3339))
	if s.sub != 0 {
		fmt.Fprintf(w, "applied in part: %d commands of entry %d\n", s.sub, s.index)
	}
	fmt.Fprintf(w, "data: revision %d, %d keys, %d bytes, in set %d, which began at revision %d; newest set %d; %d bytes written in all\n",
		s.rev, s.keys, s.live, s.set, s.base, s.sets, s.written)
	fmt.Fprintf(w, "history: from revision %d, %d bytes, removed up to revision %d\n", s.compact, s.history, s.trimmed)
	fmt.Fprintf(w, "stored results: %d, %d bytes\n", s.results, s.resultBytes)
	return printRange(w, r, engine.ScanOptions{Start: metadataKey(""), End: []byte{spaceMetadata + 1}})
}

// PrintKeys prints all other keys of a data store. It uses constant memory.
func PrintKeys(w io.Writer, r *engine.Reader) error {
	if err := printRange(w, r, engine.ScanOptions{End: metadataKey("")}); err != nil {
		return err
	}
	return printRange(w, r, engine.ScanOptions{Start: []byte{spaceMetadata + 1}})
}

func printRange(w io.Writer, r *engine.Reader, o engine.ScanOptions) error {
	it := r.Scan(o)
	defer it.Close()
	for it.Next() {
		text, err := describe(it.Key(), it.Value())
		if err != nil {
			text = fmt.Sprintf("%q cannot be read: %v", it.Key(), err)
		}
		if _, err := fmt.Fprintln(w, text); err != nil {
			return err
		}
	}
	return it.Err()
}

// describe returns a description of a key of the data store and of its value.
func describe(k, v []byte) (string, error) {
	name, n := string(k[1:]), len(k)
	set, rest := splitKey(k)
	switch {
	case k[0] == spaceCurrent:
		r, err := decodeRecord(v)
		return fmt.Sprintf("key %q of set %d: %v", rest, set, r), err
	case k[0] == spaceCounters:
		var c counter
		err := c.decode(v)
		return fmt.Sprintf("directory %q of set %d: %v", rest, set, &c), err
	case k[0] == spaceHistory:
		key, ok := keyOfHistory(k)
		r, err := decodeRecord(v)
		if !ok {
			err = errMalformed
		}
		return fmt.Sprintf("history of %q of set %d: %v", key, set, r), err
	case k[0] == spaceLeases && len(rest) == 0:
		return fmt.Sprintf("leases of set %d: %s", set, describeNumbers(&decoder{b: v})), nil
	case k[0] == spaceLeases:
		id, _, keyErr := splitLease(k)
		l, err := decodeLease(v)
		return fmt.Sprintf("lease %s of set %d: ttl %d ms, owner %q, renewable %t, since command %d of entry %d, stored end %d, %d keys of %d bytes",
			id, set, l.ttl, l.owner, !l.final, l.since.sub, l.since.index, l.ends, l.keys, l.keyBytes), cmp.Or(keyErr, err)
	case k[0] == spaceAttached:
		id, key, err := splitLease(k)
		return fmt.Sprintf("lease %s of set %d has key %q", id, set, key), err
	case k[0] == spacePieces:
		p, ok := splitPieceKey(k)
		if !ok {
			return "", errMalformed
		}
		return fmt.Sprintf("piece %d of value %d of revision %d of set %d: %d bytes", p.i, p.n, p.rev, set, len(v)), nil
	case k[0] == spaceChanges:
		b, err := decodeBlock(k, v, true)
		if err != nil {
			return "", err
		}
		text := fmt.Sprintf("changes of revisions %d to %d of set %d, part %d, clock %d, written %d:", b.from, b.last, set, b.part, b.clock, b.written)
		for _, c := range b.changes {
			text += fmt.Sprintf(" %d %v %q,", c.rev, c.kind, c.key)
		}
		return text, nil
	case k[0] == spaceResults && n == 1+onceHashBytes:
		o, err := decodeStoredResult(v)
		return fmt.Sprintf("stored result of %x: request %x, decided %d, %d bytes", name, o.request, o.decided, o.size), err
	case k[0] == spaceResults && n == 1+onceHashBytes+4:
		return fmt.Sprintf("piece %d of the stored result of %x: %d bytes", binary.BigEndian.Uint32(k[1+onceHashBytes:]), k[1:1+onceHashBytes], len(v)), nil
	case k[0] == spaceExpiry:
		ms, key, err := splitTime(rest)
		return fmt.Sprintf("expiry at %d of %q of set %d", ms, key, set), err
	case k[0] == spaceResultTimes:
		ms, hash, err := splitTime(k[1:])
		return fmt.Sprintf("stored result at %d of %x", ms, hash), err
	case k[0] == spaceMetadata && name == metaDigest:
		c, err := decodeCheckpoint(v)
		d := c.digest.report(c.rev)
		return fmt.Sprintf("digest: revision %d, hash %s, content hash %s", d.Revision, d.Hash, d.ContentHash), err
	case k[0] == spaceMetadata:
		return name + ": " + plainJSON(v), nil
	}
	return "", kv.ErrUnknownVersion
}

// String returns a description of the record for people.
func (r *record) String() string {
	if r == nil {
		return "none"
	}
	text := fmt.Sprintf("revision %d, created %d, version %d, %q", r.mod, r.create, r.version, r.contentType)
	if r.end != 0 {
		text += fmt.Sprintf(", ended %d", r.end)
	}
	if r.expires != 0 {
		text += fmt.Sprintf(", expires %d", r.expires)
	}
	if r.lease != 0 {
		text += ", lease " + r.lease.String()
	}
	if r.inPieces() {
		text += fmt.Sprintf(", %d bytes in pieces", r.size)
		for _, u := range r.runs {
			text += fmt.Sprintf(" %d to %d of value %d of revision %d,", u.first, u.first+u.count-1, u.n, u.rev)
		}
		return strings.TrimSuffix(text, ",")
	}
	return text + ", " + preview(r.value)
}

// preview returns a quoted value, or the beginning of a long one.
func preview(v []byte) string {
	const most = 64
	if len(v) <= most {
		return fmt.Sprintf("%q", v)
	}
	return fmt.Sprintf("%q… of %d bytes", v[:most], len(v))
}

// DescribeEntry returns a description of a log entry's data for people.
func DescribeEntry(data []byte) string {
	en, err := decodeEntry(data)
	if err != nil {
		return err.Error()
	}
	text := fmt.Sprintf("at %d by %x:", en.stamp, en.origin)
	if en.kind == entryChunk {
		return text + fmt.Sprintf(" chunk %d of %x, last %t, %d bytes", en.chunkSeq, en.chunkID, en.chunkLast, len(en.chunk))
	}
	for _, cmd := range en.commands {
		text += " " + describeCommand(cmd) + ";"
	}
	return text
}
