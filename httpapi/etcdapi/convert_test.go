package etcdapi

import (
	"slices"
	"testing"
)

func TestKeyRangeSelectsTheKeysThatEtcdSelects(t *testing.T) {
	all := []string{"\x00", "a", "a\x00", "ab", "b", "\xff"}
	for _, c := range []struct {
		key, end string
		want     []string
	}{
		{"a", "", []string{"a"}},
		{"\x00", "", []string{"\x00"}},
		{"\xff", "", []string{"\xff"}},
		{"", "", nil},
		{"a", "b", []string{"a", "a\x00", "ab"}},
		{"ab", "\x00", []string{"ab", "b", "\xff"}},
		{"\x00", "\x00", all},
		{"", "\x00", all},
		{"a", "a", nil},
		{"b", "a", nil},
		{"a", "\x00\x00", nil},
	} {
		r, single := keyRange([]byte(c.key), []byte(c.end))
		got := slices.DeleteFunc(slices.Clone(all), func(k string) bool { return !r.Contains(k) })
		if !slices.Equal(got, c.want) || single != (c.end == "") {
			t.Errorf("key %q, end %q selects %q (single: %t), want %q", c.key, c.end, got, single, c.want)
		}
	}
}

func TestHeaderOfAFollowerCoversItsAcknowledgedWrites(t *testing.T) {
	s := newSenderRig(t).s // it has applied revision 5
	s.header(6)
	if got := s.header(0).GetRevision(); got != 6 {
		t.Errorf("after a response of revision 6, a header has revision %d", got)
	}
}
