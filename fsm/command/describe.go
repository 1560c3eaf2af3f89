package command

import (
	"fmt"
	"strings"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// Describe returns a description of a command for people.
func Describe(cmd []byte) (text string) {
	c, err := Parse(cmd)
	if err != nil {
		return err.Error()
	}
	if c.Permitted {
		text = fmt.Sprintf("permit(%.4x) ", c.Permit)
	}
	if c.Aliased {
		text += fmt.Sprintf("alias %x ", c.Alias)
	}
	if c.Numbered {
		text += fmt.Sprintf("number %d floor %d ", c.Number, c.Floor)
	}
	if c.Keyed {
		text += fmt.Sprintf("once %x ", c.Once.Hash)
	}
	if c.Author != (request.Author{}) {
		text += fmt.Sprintf("%v by %q ", c.Author.Cause, c.Author.Name)
	}
	return text + c.Name + " " + c.describe(&codec.Decoder{Buf: c.Body})
}

func describeTxn(d *codec.Decoder) string {
	t, err := DecodeTxn(d)
	if err != nil {
		return err.Error()
	}
	var b strings.Builder
	writeTxn(&b, &t)
	return strings.TrimPrefix(b.String(), " ")
}

func writeTxn(b *strings.Builder, t *kv.Txn) {
	for _, c := range t.If {
		keys := fmt.Sprintf("%q", c.Key)
		if c.Range != nil {
			keys = fmt.Sprintf("from %q to %q", c.Range.Start, c.Range.End)
		}
		fmt.Fprintf(b, " if %s target %d comparison %d %d %s", keys, c.Target, c.Op, c.Number, codec.Preview(c.Value))
	}
	for i, ops := range [][]kv.Op{t.Then, t.Else} {
		if i > 0 && len(ops) > 0 {
			b.WriteString(" else")
		}
		for j := range ops {
			writeOp(b, &ops[j])
		}
	}
}

func writeOp(b *strings.Builder, o *kv.Op) {
	switch {
	case o.Txn != nil:
		b.WriteString(" txn (")
		writeTxn(b, o.Txn)
		b.WriteString(" )")
	case IsRange(o.Kind):
		fmt.Fprintf(b, " %v from %q to %q", o.Kind, o.Range.Start, o.Range.End)
	case o.KeepValue:
		fmt.Fprintf(b, " %v %q keeping the value", o.Kind, o.Key)
	case o.Kind == kv.OpPut || o.Kind == kv.OpAppend || o.Kind == kv.OpEnqueue || o.Kind == kv.OpTake:
		fmt.Fprintf(b, " %v %q %s", o.Kind, o.Key, codec.Preview(o.Value))
	case o.Kind == kv.OpIncr:
		fmt.Fprintf(b, " %v %q by %d", o.Kind, o.Key, o.By)
	default:
		fmt.Fprintf(b, " %v %q", o.Kind, o.Key)
	}
	if o.MaxAttempts != 0 {
		fmt.Fprintf(b, " attempts %d", o.MaxAttempts)
	}
	if o.Delay != 0 {
		fmt.Fprintf(b, " delay %v", o.Delay)
	}
	switch {
	case o.Counter != nil:
		writeCounter(b, o.Counter)
	case o.Query != nil:
		fmt.Fprintf(b, " query %+v", *o.Query)
	case o.Lease != 0:
		fmt.Fprintf(b, " lease %v", o.Lease)
	case o.KeepLease:
		b.WriteString(" keeping the lease")
	}
}
