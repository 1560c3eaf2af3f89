package request

import (
	"strings"
	"testing"
)

func TestFloorStaysBelowOpenWrites(t *testing.T) {
	var c KeyCounter
	first, second := c.Next(), c.Next()
	c.Finish(second)
	if k := c.Next(); k != (NumberedKey{first.Sequence, 2, 0}) {
		t.Errorf("while the first write is open: %v", k)
	}
	c.Finish(first)
	for want := uint32(3); want < 2+MaxOpenKeys; want++ {
		k := c.Next()
		if c.Finish(k); k != (NumberedKey{first.Sequence, want, 2}) {
			t.Fatalf("while the third write is open: %v", k)
		}
	}
	fresh := c.Next()
	c.Finish(NumberedKey{first.Sequence, 0, 0}) // of the old sequence
	if k := c.Next(); fresh.Sequence == first.Sequence || k != (NumberedKey{fresh.Sequence, 1, 0}) {
		t.Errorf("after MaxOpen open numbers: %v and %v", fresh, k)
	}
}

func FuzzParse(f *testing.F) {
	id := prefix + strings.Repeat("A", idBytes)
	for key, want := range map[string]bool{
		id + ":5:3": true, id + ":4095:0": true, id + ":4096:0": false, id + ":3:5": false, id + ":5": false, id + ":5:3:": false,
		id + ":4294967296:4294967296": false, prefix + "A:5:3": false, "order-4711": false,
	} {
		if _, ok := ParseNumberedKey(key); ok != want {
			f.Errorf("%s: %v", key, ok)
		}
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, key string) {
		if k, ok := ParseNumberedKey(key); ok {
			if back, ok := ParseNumberedKey(k.String()); !ok || back != k {
				t.Fatalf("%v became %v", k, back)
			}
		}
	})
}
