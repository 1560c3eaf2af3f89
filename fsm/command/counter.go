package command

import (
	"fmt"
	"strings"
	"time"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

// counterMark precedes an increment that has a kv.Counter, because an operation has no free flag. It takes the place
// of a kv.OpKind, so a version that does not know it rejects the command instead of ignoring the bounds.
const counterMark = 32

// The flags of a counter.
const (
	counterMin = 1 << iota
	counterMax
	counterFlags = 1<<iota - 1
)

func encodeCounter(e *codec.Encoder, c *kv.Counter) {
	e.Byte(counterMark)
	e.Flags(c.Min != nil, c.Max != nil)
	for _, bound := range []*int64{c.Min, c.Max} {
		if bound != nil {
			e.Varint(*bound)
		}
	}
	e.Uvarint(uint64(c.TTL / time.Millisecond))
}

// decodeCounter reads the bytes after counterMark.
func decodeCounter(d *codec.Decoder) *kv.Counter {
	var c kv.Counter
	flags := d.Flags(counterFlags)
	if flags&counterMin != 0 {
		c.Min = new(d.Varint())
	}
	if flags&counterMax != 0 {
		c.Max = new(d.Varint())
	}
	ttl := d.Uvarint()
	d.FailIf(ttl > uint64(MaxTTL/time.Millisecond))
	c.TTL = time.Duration(ttl) * time.Millisecond
	return &c
}

func validateCounter(op *kv.Op) error {
	switch {
	case op.Counter == nil:
		return nil
	case op.Kind != kv.OpIncr:
		return badTxn("only an incr can have the options of a counter")
	case !validTTL(op.Counter.TTL):
		return badTxn("a ttl is out of range")
	}
	return nil
}

func writeCounter(b *strings.Builder, c *kv.Counter) {
	if c.Min != nil {
		fmt.Fprintf(b, " min %d", *c.Min)
	}
	if c.Max != nil {
		fmt.Fprintf(b, " max %d", *c.Max)
	}
	if c.TTL != 0 {
		fmt.Fprintf(b, " ttl %v", c.TTL)
	}
}
