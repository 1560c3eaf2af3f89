package command

import (
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

// maxRollingBytes bounds the body of a KindRolling, which each node keeps in memory.
const maxRollingBytes = 128 << 10

// EncodeRolling encodes a command that replaces the record of a rolling restore. It rejects an invalid record.
func EncodeRolling(r kv.RollingRecord) ([]byte, error) {
	if err := r.Check(); err != nil {
		return nil, err
	}
	if r.Rolling != nil {
		// JSON decodes some time zones that it can't encode.
		if _, err := r.Rolling.Began.MarshalJSON(); err != nil {
			return nil, kv.NotApplied(kv.CodeInvalidArgument, "began is not a time in RFC 3339")
		}
	}
	if n := len(codec.EncodeJSON(r)); n > maxRollingBytes {
		return nil, kv.NotApplied(kv.CodeTooLarge, "the record has %d bytes, more than %d", n, maxRollingBytes)
	}
	return OfJSON(KindRolling, r), nil
}

func checkRolling(body []byte) (kv.Txn, error) {
	var r kv.RollingRecord
	err := codec.DecodeJSON(body, &r)
	if err == nil {
		_, err = EncodeRolling(r)
	}
	return kv.Txn{}, err
}
