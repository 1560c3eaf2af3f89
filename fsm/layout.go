package fsm

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/kv"
)

// The layout of the data store (docs/adr/0022-layout-2.md). The first byte of a key names its keyspace:
//
//	'c' set key                   the current record of a key
//	'd' set directory             what the directory holds
//	'e' set revision part         change block: the changes of some revisions; revision is the last of these
//	'h' set escaped-key ^revision an ended record, under the revision that wrote it
//	'l' set [id]                  a lease; without an id, the number of leases
//	'm' set id key                the keys that are attached to each lease
//	'o' hash [piece]              the stored result of a write with an idempotency key
//	'p' set revision number piece a piece of a value that is too big for its record
//	's' name                      metadata: settings, members, pins, the digest
//	't' time hash                 stored results in the order in which they were decided
//	'x' set time key              keys that expire, in the order of their expiry
//
// Revisions, times and ids take 8 bytes, numbers and pieces 4, all big-endian; ^ inverts all bits, so that the newest
// record of a key comes first. Reads of the newest revision touch 'c' and 'p' only, so they never meet history. set is
// the number of a data set, a varint.
const (
	spaceCurrent     = 'c'
	spaceCounters    = 'd'
	spaceChanges     = 'e'
	spaceHistory     = 'h'
	spaceLeases      = 'l'
	spaceAttached    = 'm'
	spaceResults     = 'o'
	spacePieces      = 'p'
	spaceMetadata    = 's'
	spaceResultTimes = 't'
	spaceExpiry      = 'x'

	// inlineBytes is the size of the longest value that is stored in its record. An overwritten record is copied to the
	// history, so a longer value is stored once, in pieces that never change.
	inlineBytes = 512
	pieceBytes  = 64 << 10

	// maxKeyBytes is the size of the longest key. The history needs up to two bytes for each byte of a key.
	maxKeyBytes         = kv.MaxKeyBytesBound
	maxContentTypeBytes = 1 << 10

	recordVersion = 2
)

// The longest history key must not exceed the engine's limit. This constant does not compile if it does.
const _ uint = engine.MaxKeyBytes - (1 + binary.MaxVarintLen64 + 2*maxKeyBytes + historySuffixBytes)

// corrupt returns the error for data on disk that cannot be read, nil if cause is nil. Data of a newer version is not corrupt.
func corrupt(cause error, format string, args ...any) error {
	if cause == nil {
		return nil
	}
	if errors.Is(cause, kv.ErrUnknownVersion) {
		return fmt.Errorf(format+": %w", append(args, cause)...)
	}
	e := kv.Errorf(kv.CodeCorruption, format, args...)
	e.Err = cause
	return e
}

// dataset is the number of a data set. Clients use one data set. A restore fills another one, which then replaces the
// first in one step. A number is never used again.
type dataset uint64

// key returns the first bytes of the data set's keys in a keyspace. The caller appends more bytes.
func (d dataset) key(space byte, more int) []byte {
	b := make([]byte, 0, 2+more)
	return binary.AppendUvarint(append(b, space), uint64(d))
}

// end returns the first key after the data set's keys in a keyspace.
func (d dataset) end(space byte) []byte {
	b := d.key(space, 0)
	b[len(b)-1]++ // no overflow: the last byte of a varint is less than 0x80
	return b
}

// splitKey returns the data set of a key, and the bytes after its number.
func splitKey(k []byte) (d dataset, rest []byte) {
	set, n := binary.Uvarint(k[1:])
	if n <= 0 {
		return 0, nil
	}
	return dataset(set), k[1+n:]
}

func (d dataset) currentKey(key string) []byte { return append(d.key(spaceCurrent, len(key)), key...) }

// currentRange returns the bounds of a range of keys among the current records.
func (d dataset) currentRange(r kv.Range) (start, end []byte) {
	if r.End == "" {
		return d.currentKey(r.Start), d.end(spaceCurrent)
	}
	return d.currentKey(r.Start), d.currentKey(r.End)
}

// History keys escape each zero byte of the user's key as 00 FF and end the key with 00 01. So they have the same order
// as the keys, and the history of one key is never inside that of another.
const (
	escape     = 0xFF
	endOfKey   = 0x01
	pastTheKey = 0x02

	historySuffixBytes = 2 + 8 // the end of the key, and a revision
)

func appendEscaped(b []byte, key string) []byte {
	for {
		i := strings.IndexByte(key, 0)
		if i < 0 {
			return append(b, key...)
		}
		b = append(append(b, key[:i+1]...), escape)
		key = key[i+1:]
	}
}

func (d dataset) historyKey(key string, mod kv.Revision) []byte {
	b := append(appendEscaped(d.key(spaceHistory, len(key)+historySuffixBytes), key), 0, endOfKey)
	return binary.BigEndian.AppendUint64(b, ^uint64(mod))
}

// historyEnd returns the first key after the history of key.
func (d dataset) historyEnd(key string) []byte {
	return append(appendEscaped(d.key(spaceHistory, len(key)+2), key), 0, pastTheKey)
}

// historyStart returns the smallest history key that key, or a key after it, can have.
func (d dataset) historyStart(key string) []byte {
	return appendEscaped(d.key(spaceHistory, len(key)), key)
}

// historyRange returns the bounds of a range of keys in the history.
func (d dataset) historyRange(r kv.Range) (start, end []byte) {
	if r.End == "" {
		return d.historyStart(r.Start), d.end(spaceHistory)
	}
	return d.historyStart(r.Start), d.historyStart(r.End)
}

// keyOfHistory returns the user's key of a history key.
func keyOfHistory(k []byte) (string, bool) {
	_, rest := splitKey(k)
	if len(rest) < historySuffixBytes {
		return "", false
	}
	return string(bytes.ReplaceAll(rest[:len(rest)-historySuffixBytes], []byte{0, escape}, []byte{0})), true
}

// revisionOfHistory returns the revision that wrote the record under a history key.
func revisionOfHistory(k []byte) kv.Revision {
	return kv.Revision(^binary.BigEndian.Uint64(k[len(k)-8:]))
}

// ofHistory reports whether k is a history key of key.
func ofHistory(k []byte, key string) bool {
	_, k = splitKey(k)
	if len(k) < historySuffixBytes {
		return false
	}
	k = k[:len(k)-historySuffixBytes]
	if strings.IndexByte(key, 0) < 0 {
		return string(k) == key
	}
	return string(k) == string(appendEscaped(nil, key))
}

func metadataKey(name string) []byte { return append([]byte{spaceMetadata}, name...) }

func (d dataset) expiryKey(ms uint64, key string) []byte {
	return append(binary.BigEndian.AppendUint64(d.key(spaceExpiry, 8+len(key)), ms), key...)
}

func resultTimeKey(ms uint64, hash string) []byte {
	b := make([]byte, 0, 9+len(hash))
	return append(binary.BigEndian.AppendUint64(append(b, spaceResultTimes), ms), hash...)
}

// splitTime splits a key of an index by time. k lacks the bytes that all keys of the index have in common.
func splitTime(k []byte) (ms uint64, rest string, err error) {
	if len(k) < 9 {
		return 0, "", kv.Errorf(kv.CodeCorruption, "an index by time has a malformed key")
	}
	return binary.BigEndian.Uint64(k), string(k[8:]), nil
}

// record is the state of a key at a revision.
type record struct {
	create, mod kv.Revision
	version     uint64
	contentType string
	expires     uint64     // cluster milliseconds, 0: never
	lease       kv.LeaseID // 0: none
	size        uint64     // of the value, in bytes

	value []byte // nil if the value lies in pieces
	// For a value in pieces, runs names the pieces in order, chain is the hash of the complete ones, and hash that of
	// the value. They allow a change of the key without reading the value.
	runs  []run
	chain chain
	hash  [sha256.Size]byte

	// end is the revision that replaced or deleted the record; 0 for a current one.
	end kv.Revision
}

// The flags of a record. A record with a flag that this version doesn't know is rejected.
const (
	flagExpires = 1 << iota
	flagContentType
	flagPieces
	flagEnded
	flagLease
	recordFlags = 1<<iota - 1
)

func (r *record) inPieces() bool { return r.size > inlineBytes }

// valueHash returns the hash of the value. The size of the value alone decides how it is computed.
func (r *record) valueHash() [sha256.Size]byte {
	if r.inPieces() || r.value == nil && r.size > 0 {
		return r.hash
	}
	return sha256.Sum256(r.value)
}

// dropValue frees the value. The record is then good for the digest only.
func (r *record) dropValue() { r.hash, r.value = r.valueHash(), nil }

// cost estimates the size of the record in the data store in bytes, without pieces.
func (r *record) cost(key string) uint64 { return uint64(len(key)) + uint64(len(r.value)) + 48 }

// encodeRecord encodes r: version, flags, mod, mod−create, number of changes; depending on the flags,
// the expiry, the content type, end−mod and the lease; and then the value, or its size, runs and hashes.
func encodeRecord(r *record) []byte {
	return appendRecord(make([]byte, 0, 48+len(r.contentType)+sha256.Size+min(len(r.value), inlineBytes)), r)
}

func appendRecord(dst []byte, r *record) []byte {
	e := encoder{b: dst}
	e.byte(recordVersion)
	e.flags(r.expires != 0, r.contentType != "", r.inPieces(), r.end != 0, r.lease != 0)
	e.uvarint(uint64(r.mod), uint64(r.mod-r.create), r.version)
	if r.expires != 0 {
		e.uvarint(r.expires)
	}
	if r.contentType != "" {
		e.string(r.contentType)
	}
	if r.end != 0 {
		e.uvarint(uint64(r.end - r.mod))
	}
	if r.lease != 0 {
		e.lease(r.lease)
	}
	if !r.inPieces() {
		return append(e.b, r.value...)
	}
	e.uvarint(r.size, uint64(len(r.runs)))
	for _, u := range r.runs {
		e.uvarint(uint64(r.mod-u.rev), uint64(u.n), uint64(u.count))
	}
	if r.size >= pieceBytes {
		e.b = append(e.b, r.chain[:]...)
	}
	return append(e.b, r.hash[:]...)
}

// decodeRecord decodes a record. Its value is a slice of b.
func decodeRecord(b []byte) (*record, error) {
	d := decoder{b: b}
	d.version(recordVersion)
	flags := d.flags(recordFlags)
	r := &record{mod: d.revision()}
	r.create, r.version = r.mod-d.revision(), d.uvarint()
	if flags&flagExpires != 0 {
		r.expires = d.uvarint()
	}
	if flags&flagContentType != 0 {
		r.contentType = d.string()
	}
	if flags&flagEnded != 0 {
		r.end = r.mod + d.revision()
	}
	if flags&flagLease != 0 {
		r.lease = d.lease()
	}
	if flags&flagPieces == 0 {
		r.value, r.size = d.b, uint64(len(d.b))
		if r.size > inlineBytes {
			d.fail()
		}
	} else {
		r.size = d.uvarint()
		next := uint32(0)
		for range d.count(3) {
			u := run{rev: r.mod - d.revision(), n: uint32(d.uvarint()), first: next, count: uint32(d.uvarint())}
			r.runs = append(r.runs, u)
			next += u.count
		}
		if r.size >= pieceBytes {
			d.hash(r.chain[:])
		}
		d.hash(r.hash[:])
		if len(d.b) != 0 || !r.inPieces() || next != piecesOf(r.size) {
			d.fail()
		}
	}
	if d.err != nil {
		return nil, fmt.Errorf("decode record: %w", d.err)
	}
	return r, nil
}

// item returns the key as clients see it. Value is nil if the value lies in pieces and was not read.
func (r *record) item(key string) *kv.Item {
	it := &kv.Item{
		Key: key, Value: r.value, CreateRevision: r.create, ModRevision: r.mod, Version: r.version,
		ContentType: r.contentType, ExpiresAt: timeOf(r.expires), Lease: r.lease,
	}
	if it.Value == nil && !r.inPieces() {
		it.Value = []byte{}
	}
	return it
}
