package command

import (
	"fmt"

	"github.com/settkv/sett/internal/codec"
)

// EncodeDeepQueues returns a command of KindDeepQueues.
func EncodeDeepQueues(queues []string) []byte { return AppendNames([]byte{KindDeepQueues}, queues) }

// EncodeExpireKeys returns a command of KindExpireKeys.
func EncodeExpireKeys(keys []string) []byte { return AppendNames([]byte{KindExpireKeys}, keys) }

// AppendNames appends a list of names, for DecodeNames.
func AppendNames(dst []byte, names []string) []byte {
	e := codec.Encoder{Buf: dst}
	for _, name := range names {
		e.Text(name)
	}
	return e.Buf
}

// DecodeNames reads a list of names, such as the body of a command of KindDeepQueues.
func DecodeNames(d *codec.Decoder) (names []string) {
	for len(d.Buf) > 0 && d.Err == nil {
		names = append(names, d.Text())
	}
	return names
}

func describeNames(d *codec.Decoder) string { return fmt.Sprintf("%q", DecodeNames(d)) }
