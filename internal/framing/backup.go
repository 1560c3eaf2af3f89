package framing

import (
	"errors"
	"fmt"

	"github.com/settkv/sett/internal/codec"
)

// Badger's Backup writes more fields and bits than a Writer.
const (
	tagKVUserMeta  = 3<<3 | 2
	tagKVExpiresAt = 5 << 3
	tagKVStreamID  = 10 << 3
	// metaHarmless has the bits which say that the value was in the value log, and that older versions are obsolete.
	metaHarmless = 2 | 4
)

// takeBackupRecord is takeRecord for a record of Badger's Backup. It rejects one that a Record can't express.
func takeBackupRecord(list []byte) (r Record, rest []byte, err error) {
	b, rest, ok := takeField(list, tagListKV)
	d := codec.Decoder{Buf: b}
	d.FailIf(!ok)
	for len(d.Buf) > 0 {
		switch d.Byte() {
		case tagKVKey:
			r.Key = d.Bytes()
		case tagKVValue:
			r.Value = d.Bytes()
		case tagKVVersion:
			r.Version = d.Uvarint()
		case tagKVStreamID:
			d.Uvarint()
		case tagKVExpiresAt:
			return Record{}, nil, unsupported("an expiry time")
		case tagKVUserMeta:
			if takeFlags(&d) != 0 {
				return Record{}, nil, unsupported("user metadata")
			}
		case tagKVMeta:
			meta := takeFlags(&d) &^ metaHarmless
			if meta > metaDeleted {
				return Record{}, nil, unsupported("a merge operand or unknown flags")
			}
			r.Deleted = meta == metaDeleted
		default:
			d.Fail()
		}
	}
	if d.Err != nil || len(r.Key) == 0 {
		return Record{}, nil, errors.New("invalid list element")
	}
	return r, rest, nil
}

func unsupported(what string) error {
	return fmt.Errorf("it has %s, which Sett never stores in Badger", what)
}

// takeFlags consumes a field that must have one byte.
func takeFlags(d *codec.Decoder) byte {
	d.FailIf(d.Uvarint() != 1)
	return d.Byte()
}
