package mvcc

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"strings"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// The layout of the data store (docs/design/storage.md). The first byte of a key names its keyspace:
//
//	'c' set key                   the current record of a key
//	'd' set directory             what the directory holds
//	'e' set revision part         change block: the changes of some revisions; revision is the last of these
//	'h' set escaped-key ^revision an ended record, under the revision that wrote it
//	'l' set [id]                  a lease; without an id, the number of leases
//	'm' set id key                the keys that are attached to each lease
//	'o' hash [piece]              the stored result of a write with an idempotency key, or the results of a sequence
//	'p' set revision number piece a piece of a value that is too big for its record
//	's' name                      metadata: settings, members, pins, the digest
//	't' time hash                 stored results in the order in which they were decided
//	'u' token                     the number and the size of a token's stored results
//	'x' set time key              keys that expire, in the order of their expiry
//
// Revisions, times and ids take 8 bytes, numbers and pieces 4, all big-endian; ^ inverts all bits, so that the newest
// record of a key comes first. Reads of the newest revision touch 'c' and 'p' only, so they never meet history. set is
// the number of a data set, a varint.
const (
	SpaceCurrent      = 'c'
	SpaceCounters     = 'd'
	SpaceChanges      = 'e'
	SpaceHistory      = 'h'
	SpaceLeases       = 'l'
	spaceAttached     = 'm'
	SpaceResults      = 'o'
	SpacePieces       = engine.AscendingSpace
	SpaceMetadata     = 's'
	SpaceResultTimes  = 't'
	SpaceResultShares = 'u'
	spaceExpiry       = 'x'

	// InlineBytes is the size of the longest value that is stored in its record. An overwritten record is copied to the
	// history, so a longer value is stored once, in pieces that never change.
	// Under the user's key, merges would write each piece many times.
	InlineBytes = 512
	PieceBytes  = 64 << 10

	recordVersion = 2
)

// The longest history key, which needs up to two bytes for each byte of a key, must not exceed the engine's limit. This
// constant does not compile if it does.
const _ uint = engine.MaxKeyBytes - (1 + binary.MaxVarintLen64 + 2*kv.MaxKeyBytesBound + historySuffixBytes)

// DataSet is the number of a data set. Clients use one data set. A restore fills another one, which then replaces the
// first in one step. A number is never used again.
type DataSet uint64

// key returns the first bytes of the data set's keys in a keyspace. The caller appends more bytes.
func (d DataSet) key(space byte, more int) []byte {
	b := make([]byte, 0, 2+more)
	return binary.AppendUvarint(append(b, space), uint64(d))
}

// end returns the first key after the data set's keys in a keyspace.
func (d DataSet) end(space byte) []byte {
	b := d.key(space, 0)
	b[len(b)-1]++ // no overflow: the last byte of a varint is less than 0x80
	return b
}

// SplitKey returns the data set of a key, and the bytes after its number.
func SplitKey(k []byte) (d DataSet, rest []byte) {
	set, n := binary.Uvarint(k[1:])
	if n <= 0 {
		return 0, nil
	}
	return DataSet(set), k[1+n:]
}

// CurrentKey returns the key of a key's current record.
func (d DataSet) CurrentKey(key string) []byte { return append(d.key(SpaceCurrent, len(key)), key...) }

// currentRange returns the bounds of a range of keys among the current records.
func (d DataSet) currentRange(r kv.Range) (start, end []byte) {
	if r.End == "" {
		return d.CurrentKey(r.Start), d.end(SpaceCurrent)
	}
	return d.CurrentKey(r.Start), d.CurrentKey(r.End)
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

// HistoryKey returns the key of the ended record that revision mod wrote.
func (d DataSet) HistoryKey(key string, mod kv.Revision) []byte {
	b := append(appendEscaped(d.key(SpaceHistory, len(key)+historySuffixBytes), key), 0, endOfKey)
	return binary.BigEndian.AppendUint64(b, ^uint64(mod))
}

// historyEnd returns the first key after the history of key.
func (d DataSet) historyEnd(key string) []byte {
	return append(appendEscaped(d.key(SpaceHistory, len(key)+2), key), 0, pastTheKey)
}

// historyStart returns the smallest history key that key, or a key after it, can have.
func (d DataSet) historyStart(key string) []byte {
	return appendEscaped(d.key(SpaceHistory, len(key)), key)
}

// historyRange returns the bounds of a range of keys in the history.
func (d DataSet) historyRange(r kv.Range) (start, end []byte) {
	if r.End == "" {
		return d.historyStart(r.Start), d.end(SpaceHistory)
	}
	return d.historyStart(r.Start), d.historyStart(r.End)
}

// KeyOfHistory returns the user's key of a history key.
func KeyOfHistory(k []byte) (string, bool) {
	_, rest := SplitKey(k)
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
	_, k = SplitKey(k)
	if len(k) < historySuffixBytes {
		return false
	}
	k = k[:len(k)-historySuffixBytes]
	if strings.IndexByte(key, 0) < 0 {
		return string(k) == key
	}
	return string(k) == string(appendEscaped(nil, key))
}

// MetadataKey returns the key of an entry of the metadata.
func MetadataKey(name string) []byte { return append([]byte{SpaceMetadata}, name...) }

// ExpiryKey returns the entry of a key in the index of expiries.
func (d DataSet) ExpiryKey(ms uint64, key string) []byte {
	return append(binary.BigEndian.AppendUint64(d.key(spaceExpiry, 8+len(key)), ms), key...)
}

// ResultTimeKey returns the entry of a stored result in their index by time.
func ResultTimeKey(ms uint64, hash string) []byte {
	b := make([]byte, 0, 9+len(hash))
	return append(binary.BigEndian.AppendUint64(append(b, SpaceResultTimes), ms), hash...)
}

// SplitTime splits a key of an index by time. k lacks the bytes that all keys of the index have in common.
func SplitTime(k []byte) (ms uint64, rest string, err error) {
	if len(k) < 9 {
		return 0, "", kv.Errorf(kv.CodeCorruption, "an index by time has a malformed key")
	}
	return binary.BigEndian.Uint64(k), string(k[8:]), nil
}

// Expiry is a position in the index of expiries.
type Expiry struct {
	Time uint64
	Key  string
}

// EachExpiry calls fn with the entries of the index in [from, to), oldest first, until fn returns false.
func (im *Image) EachExpiry(from, to Expiry, fn func(Expiry) bool) error {
	set := im.State.Set
	it := im.Reader.Scan(engine.ScanOptions{
		Start: set.ExpiryKey(from.Time, from.Key), End: set.ExpiryKey(to.Time, to.Key), KeysOnly: true,
	})
	defer it.Close()
	for head := len(set.key(spaceExpiry, 0)); it.Next(); {
		ms, key, err := SplitTime(it.Key()[head:])
		if err != nil || !fn(Expiry{ms, key}) {
			return err
		}
	}
	return it.Err()
}

// Expired returns the keys that expire before cluster time now, oldest first, at most limit of them.
func (im *Image) Expired(now uint64, limit int) (keys []string, err error) {
	err = im.EachExpiry(Expiry{}, Expiry{Time: now}, func(e Expiry) bool {
		keys = append(keys, e.Key)
		return len(keys) < limit
	})
	return keys, err
}

// FirstTimes returns when the first key expires, and when the oldest stored result was decided. Either may be
// codec.Never.
func (im *Image) FirstTimes() (key, result uint64, err error) {
	key, keyErr := im.firstTime(im.State.Set.key(spaceExpiry, 0), im.State.Set.end(spaceExpiry))
	result, err = im.firstTime([]byte{SpaceResultTimes}, []byte{SpaceResultTimes + 1})
	return key, result, cmp.Or(keyErr, err)
}

// firstTime returns the earliest time in an index by time, or codec.Never. All keys of the index begin with start.
func (im *Image) firstTime(start, end []byte) (uint64, error) {
	it := im.Reader.Scan(engine.ScanOptions{Start: start, End: end, KeysOnly: true})
	defer it.Close()
	if !it.Next() {
		return codec.Never, it.Err()
	}
	ms, _, err := SplitTime(it.Key()[len(start):])
	return ms, err
}
