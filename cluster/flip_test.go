package cluster

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"github.com/settkv/sett/kv"
)

// A node whose file seems to be of a newer version ends, and is never rebuilt.
func TestFlippedBitInTheStateIsNoNewerFormat(t *testing.T) {
	good := encodeState(testDurable())
	for bit := range 8 * len(good) {
		raw := bytes.Clone(good)
		raw[bit/8] ^= 1 << (bit % 8)
		d, err := decodeState(raw)
		if errors.Is(err, kv.ErrUnknownVersion) || err == nil && !reflect.DeepEqual(d, testDurable()) {
			t.Errorf("%s: %+v, %v", raw, d, err)
		}
	}
}
