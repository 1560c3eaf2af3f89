package manifest

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/settkv/sett/internal/clock"
	"github.com/settkv/sett/internal/codec"
)

// correctionsMark follows the setup if the manifest has corrections. JSON never has this byte.
const correctionsMark = 0

func appendCorrections(b []byte, cs clock.Corrections) []byte {
	if len(cs) > 0 {
		b = append(b, correctionsMark)
	}
	for _, c := range cs {
		for _, n := range []int64{c.From, c.From + c.Offset, c.Stopped} {
			b = binary.AppendUvarint(b, uint64(n))
		}
	}
	return b
}

// cutCorrections splits the end of a manifest into its setup and its corrections.
func cutCorrections(b []byte) (setup []byte, cs clock.Corrections, err error) {
	setup, rest, _ := bytes.Cut(b, []byte{correctionsMark})
	d := codec.Decoder{Buf: rest}
	for len(d.Buf) > 0 {
		from := int64(d.Uvarint())
		c := clock.Correction{From: from, Offset: int64(d.Uvarint()) - from, Stopped: int64(d.Uvarint())}
		if d.Err != nil || from <= cs.Newest().From || len(cs) == clock.MaxCorrections {
			return nil, nil, errors.New("malformed corrections in the manifest")
		}
		cs = append(cs, c)
	}
	return setup, cs, nil
}
