package backup

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/internal/framing"
	"github.com/settkv/sett/kv"
)

// FormatVersion is the version of the format of backup files. docs/reference/backup-format.md describes the format.
const FormatVersion = 1

// maxCount bounds revisions and key versions. It is far above kv.MaxRestoredCount, the highest count that a restored store
// starts from, so that store's backups stay readable.
const maxCount = 1 << 63

var framed = framing.Format{
	Magic: format.SettMagic, Version: FormatVersion, Name: "backup", Code: kv.CodeInvalidArgument,
	MaxHeaderBytes: 4 << 10,
	// A frame must hold the largest value with its key and its attributes.
	MaxFrameBytes: kv.MaxValueBytesBound + 1<<20,
}

// appendHeader appends the header of a file: base, revision, time in milliseconds, keys and bytes, 8 bytes each and
// little-endian, then the cluster's id and the node's name, each length-prefixed.
//
// If the cluster required tokens, the length of the name ends with a needless group of zero bits: 5 is 85 00 instead of
// 05. Versions before 0.4.0 reject any further field, but read that as the same number.
func appendHeader(b []byte, h kv.BackupHeader) []byte {
	for _, n := range []uint64{uint64(h.Base), uint64(h.Revision), uint64(h.CreatedAt.UnixMilli()), h.Keys, h.Bytes} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	b = binary.AppendUvarint(appendString(b, h.ClusterID), uint64(len(h.Node)))
	if h.RequiresTokens {
		b[len(b)-1] |= 0x80
		b = append(b, 0)
	}
	return append(b, h.Node...)
}

func decodeHeader(b []byte) (kv.BackupHeader, error) {
	d := codec.Decoder{Buf: b}
	h := kv.BackupHeader{Base: kv.Revision(d.Little64()), Revision: kv.Revision(d.Little64())}
	h.CreatedAt = time.UnixMilli(int64(d.Little64())).UTC()
	h.Keys, h.Bytes = d.Little64(), d.Little64()
	h.ClusterID = d.Text()
	_, lengthBytes := binary.Uvarint(d.Buf)
	h.RequiresTokens = lengthBytes > 1 && d.Buf[lengthBytes-1] == 0
	h.Node = d.Text()
	if d.Err != nil || len(d.Buf) > 0 || h.Revision == 0 || h.Revision > maxCount || h.Base > h.Revision {
		return h, kv.Errorf(kv.CodeInvalidArgument, "backup has a malformed header")
	}
	return h, nil
}

// A record's value has these fields: entry version u8, flags u8, ModRevision minus CreateRevision, the key's version, the
// expiry in milliseconds (if flagExpires), the length-prefixed content type (if flagContentType), the lease's id, time to
// live in milliseconds and length-prefixed owner (if flagLease), the put version (if flagPutVersion), and the user's
// value. Numbers are varints.
const (
	entryVersion = 1

	flagExpires     = 1
	flagContentType = 2
	flagLease       = 4
	// flagNoKey marks a lease without keys. Its record has the key noKey, may stand anywhere, and lacks all other fields.
	flagNoKey = 8
	// flagPutVersion marks a job that was put again. Versions before 0.3.0 reject it.
	flagPutVersion = 16
	entryFlags     = flagExpires | flagContentType | flagLease | flagNoKey | flagPutVersion

	noKey = "lease"
)

// appendAttributes appends all fields of a record's value before the user's value.
func appendAttributes(b []byte, e *kv.BackupEntry) []byte {
	it := &e.Item
	if it.Key == "" {
		return appendLease(append(b, entryVersion, flagLease|flagNoKey), e)
	}
	var flags byte
	if it.Lease != 0 {
		flags |= flagLease
	}
	if !it.ExpiresAt.IsZero() {
		flags |= flagExpires
	}
	if it.ContentType != "" {
		flags |= flagContentType
	}
	if it.PutVersion != 0 {
		flags |= flagPutVersion
	}
	b = binary.AppendUvarint(append(b, entryVersion, flags), uint64(it.ModRevision-it.CreateRevision))
	b = binary.AppendUvarint(b, it.Version)
	if flags&flagExpires != 0 {
		b = binary.AppendUvarint(b, uint64(it.ExpiresAt.UnixMilli()))
	}
	if flags&flagContentType != 0 {
		b = appendString(b, it.ContentType)
	}
	if flags&flagLease != 0 {
		b = appendLease(b, e)
	}
	if flags&flagPutVersion != 0 {
		b = binary.AppendUvarint(b, it.PutVersion)
	}
	return b
}

func appendLease(b []byte, e *kv.BackupEntry) []byte {
	b = binary.AppendUvarint(b, uint64(e.Item.Lease))
	return appendString(binary.AppendUvarint(b, uint64(e.LeaseTTL.Milliseconds())), e.LeaseOwner)
}

func decodeLease(e *kv.BackupEntry, d *codec.Decoder) {
	id, ms := d.Uvarint(), d.Uvarint()
	e.Item.Lease, e.LeaseTTL, e.LeaseOwner = kv.LeaseID(id), time.Duration(ms)*time.Millisecond, d.Text()
	d.FailIf(id == 0 || ms > uint64(kv.MaxLeaseTTL.Milliseconds()) || e.LeaseTTL < kv.MinLeaseTTL)
}

// decodeEntry decodes b into e, whose Key and ModRevision must be set. The item's value points into b.
func decodeEntry(e *kv.BackupEntry, b []byte) error {
	it, d := &e.Item, codec.Decoder{Buf: b}
	version, flags := d.Byte(), d.Byte()
	if d.Err == nil && (version != entryVersion || flags&^entryFlags != 0) {
		return &kv.Error{
			Code: kv.CodeInvalidArgument, Err: kv.ErrUnknownVersion,
			Msg: fmt.Sprintf("backup has entries of format %d with flags %#x, which this version of sett does not support; use a newer one", version, flags),
		}
	}
	if flags == flagLease|flagNoKey {
		*it = kv.Item{}
		decodeLease(e, &d)
		if d.Err != nil || len(d.Buf) > 0 {
			return errMalformedEntry()
		}
		return nil
	}
	age := d.Uvarint()
	it.CreateRevision, it.Version = it.ModRevision-kv.Revision(age), d.Uvarint()
	if flags&flagExpires != 0 {
		it.ExpiresAt = time.UnixMilli(int64(d.Uvarint())).UTC()
	}
	if flags&flagContentType != 0 {
		it.ContentType = d.Text()
	}
	if flags&flagLease != 0 {
		decodeLease(e, &d)
	}
	if flags&flagPutVersion != 0 {
		it.PutVersion = d.Uvarint()
	}
	it.Value = d.Buf
	badFlags := flags&flagNoKey != 0 || flags&flagLease != 0 && flags&flagExpires != 0
	if d.Err != nil || badFlags || age >= uint64(it.ModRevision) || it.Version == 0 || it.Version > maxCount {
		return errMalformedEntry()
	}
	return kv.CheckContentType(it.ContentType)
}

func errMalformedEntry() error {
	return kv.Errorf(kv.CodeInvalidArgument, "backup has a malformed entry")
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}
