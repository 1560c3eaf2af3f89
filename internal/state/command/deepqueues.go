package command

import (
	"fmt"

	"github.com/settkv/sett/internal/state/codec"
)

// EncodeDeepQueues returns a command of KindDeepQueues.
func EncodeDeepQueues(queues []string) []byte { return AppendQueues([]byte{KindDeepQueues}, queues) }

// AppendQueues appends a list of names, for DecodeQueues.
func AppendQueues(dst []byte, queues []string) []byte {
	e := codec.Encoder{Buf: dst}
	for _, name := range queues {
		e.Text(name)
	}
	return e.Buf
}

// DecodeQueues reads a list of names, such as the body of a command of KindDeepQueues.
func DecodeQueues(d *codec.Decoder) (queues []string) {
	for len(d.Buf) > 0 && d.Err == nil {
		queues = append(queues, d.Text())
	}
	return queues
}

func describeDeepQueues(d *codec.Decoder) string { return fmt.Sprintf("%q", DecodeQueues(d)) }
