package backup

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/settkv/sett/internal/framing"
	"github.com/settkv/sett/kv"
)

// FormatVersion is the version of the format of backup files. docs/backup.md describes the format.
const FormatVersion = 1

// maxCount bounds revisions and key versions. It is far above kv.MaxRestoredCount, the highest count that a restored store
// starts from, so that store's backups stay readable.
const maxCount = 1 << 63

var format = framing.Format{
	Magic: "SETTBACK", Version: FormatVersion, Name: "backup", Code: kv.CodeInvalidArgument,
	MaxHeaderBytes: 4 << 10,
	// A frame must hold the largest value with its key and its attributes.
	MaxFrameBytes: kv.MaxValueBytesBound + 1<<20,
}

// appendHeader appends the header of a file: base, revision, time in milliseconds, keys and bytes, 8 bytes each and
// little-endian, then the cluster's id and the node's name, each length-prefixed.
func appendHeader(b []byte, h kv.BackupHeader) []byte {
	for _, n := range []uint64{uint64(h.Base), uint64(h.Revision), uint64(h.CreatedAt.UnixMilli()), h.Keys, h.Bytes} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return appendString(appendString(b, h.ClusterID), h.Node)
}

func decodeHeader(b []byte) (kv.BackupHeader, error) {
	d := framing.Decoder{Rest: b}
	h := kv.BackupHeader{Base: kv.Revision(d.Uint64()), Revision: kv.Revision(d.Uint64()), CreatedAt: time.UnixMilli(int64(d.Uint64())).UTC()}
	h.Keys, h.Bytes = d.Uint64(), d.Uint64()
	h.ClusterID, h.Node = string(d.Bytes()), string(d.Bytes())
	if d.Bad || len(d.Rest) > 0 || h.Revision == 0 || h.Revision > maxCount || h.Base > h.Revision {
		return h, kv.Errorf(kv.CodeInvalidArgument, "backup has a malformed header")
	}
	return h, nil
}

// A record's value has these fields: entry version u8, flags u8, ModRevision minus CreateRevision, the key's version, the
// expiry in milliseconds (if flagExpires), the length-prefixed content type (if flagContentType), and the user's value.
// Numbers are varints.
const (
	entryVersion = 1

	flagExpires     = 1
	flagContentType = 2
	entryFlags      = flagExpires | flagContentType
)

func appendItem(b []byte, it *kv.Item) []byte {
	var flags byte
	if !it.ExpiresAt.IsZero() {
		flags |= flagExpires
	}
	if it.ContentType != "" {
		flags |= flagContentType
	}
	b = binary.AppendUvarint(append(b, entryVersion, flags), uint64(it.ModRevision-it.CreateRevision))
	b = binary.AppendUvarint(b, it.Version)
	if flags&flagExpires != 0 {
		b = binary.AppendUvarint(b, uint64(it.ExpiresAt.UnixMilli()))
	}
	if flags&flagContentType != 0 {
		b = appendString(b, it.ContentType)
	}
	return append(b, it.Value...)
}

// decodeItem decodes b into it, whose Key and ModRevision must be set. it.Value points into b.
func decodeItem(it *kv.Item, b []byte) error {
	d := framing.Decoder{Rest: b}
	version, flags := d.Byte(), d.Byte()
	if !d.Bad && (version != entryVersion || flags&^entryFlags != 0) {
		return &kv.Error{
			Code: kv.CodeInvalidArgument, Err: kv.ErrUnknownVersion,
			Msg: fmt.Sprintf("backup has entries of format %d with flags %#x, which this version of sett does not support; use a newer one", version, flags),
		}
	}
	age := d.Uvarint()
	it.CreateRevision, it.Version = it.ModRevision-kv.Revision(age), d.Uvarint()
	if flags&flagExpires != 0 {
		it.ExpiresAt = time.UnixMilli(int64(d.Uvarint())).UTC()
	}
	if flags&flagContentType != 0 {
		it.ContentType = string(d.Bytes())
	}
	it.Value = d.Rest
	if d.Bad || age >= uint64(it.ModRevision) || it.Version == 0 || it.Version > maxCount {
		return kv.Errorf(kv.CodeInvalidArgument, "backup has a malformed entry")
	}
	return kv.CheckContentType(it.ContentType)
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}
