package httpapi

import (
	"encoding/base64"
	"encoding/binary"

	"github.com/settkv/sett/internal/front/gate"
	"github.com/settkv/sett/kv"
)

// A cursor encodes the rest of a listing, so that any node can continue the listing and no node has to store it:
//
//	version (1 byte) | revision (8, big endian) | bound | tag (8)
//
// in base64url. The bound is the start of the remaining range, or its end for a reverse listing. The tag is a hash of the
// listing's parameters and the other fields. It detects a modified cursor and the cursor of another listing. It is not a
// secret: a forged cursor gives a client no more than a query of its own. The bound usually ends in a stamp of the cluster.
const (
	cursorVersion  = 1
	cursorHead     = 1 + 8
	cursorTagBytes = 8
	maxCursorBytes = (cursorHead+kv.MaxKeyBytesBound+1+cursorTagBytes)*4/3 + 1
)

// encodeCursor returns the cursor for rest, the part of l.scan that is still to be read.
func encodeCursor(l *listing, rev kv.Revision, rest kv.Scan) string {
	b := append(binary.BigEndian.AppendUint64([]byte{cursorVersion}, uint64(rev)), boundOf(rest)...)
	tag := cursorTag(l, b)
	return base64.RawURLEncoding.EncodeToString(append(b, tag[:]...))
}

// boundOf returns the end of the range at which a scan begins.
func boundOf(q kv.Scan) string {
	if q.Reverse {
		return q.Range.End
	}
	return q.Range.Start
}

// decodeCursor decodes a cursor of l. It returns the revision of the listing and the part of l.scan that is still to be
// read.
func decodeCursor(l *listing, text string) (rev kv.Revision, rest kv.Scan, err error) {
	bad := badParam("after", "it is not a cursor of this listing; copy \"next\" from the last page, and keep the other parameters unchanged")
	if len(text) > maxCursorBytes {
		return 0, rest, bad
	}
	b, decodeErr := base64.RawURLEncoding.DecodeString(text)
	if decodeErr != nil || len(b) < cursorHead+cursorTagBytes || b[0] != cursorVersion ||
		base64.RawURLEncoding.EncodeToString(b) != text { // only the canonical encoding is valid
		return 0, rest, bad
	}
	head, tag := b[:len(b)-cursorTagBytes], b[len(b)-cursorTagBytes:]
	if cursorTag(l, head) != [cursorTagBytes]byte(tag) {
		return 0, rest, bad
	}
	rev = kv.Revision(binary.BigEndian.Uint64(head[1:]))
	bound := string(head[cursorHead:])
	rest = l.scan
	if rest.Reverse {
		if bound == "" || (rest.Range.End != "" && bound > rest.Range.End) {
			return 0, rest, bad
		}
		rest.Range.End = bound
	} else {
		if bound < rest.Range.Start {
			return 0, rest, bad
		}
		rest.Range.Start = bound
	}
	if rev == 0 || rest.Range.Empty() {
		return 0, rest, bad
	}
	return rev, rest, nil
}

// cursorTag hashes head and the parameters of the listing that decide its results.
func cursorTag(l *listing, head []byte) [cursorTagBytes]byte {
	flags := [3]byte{}
	for i, on := range []bool{l.scan.Reverse, l.scan.KeysOnly, l.countOnly} {
		if on {
			flags[i] = 1
		}
	}
	r := l.scan.Range
	sum := gate.Digest([]byte("cursor"), []byte(r.Start), []byte(r.End), []byte(l.scan.Prefix), []byte(l.scan.Delimiter), flags[:], head)
	return [cursorTagBytes]byte(sum[:])
}
