package etcdfile

import (
	"bytes"
	"math"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

func TestMembersWithDifferentClocksStoreEqualKeys(t *testing.T) {
	e := key("a", 2, "1")
	e.Item.ExpiresAt = now.Add(time.Minute)
	stored := func(clock time.Time) []byte {
		b, err := NewBuilder(kv.BackupHeader{Revision: 2}, clock, Disk{t.TempDir(), func() int64 { return math.MaxInt64 }})
		must(t, err)
		defer b.Close()
		b.For(&Member{Index: 1, Term: 1})
		must(t, b.Add(&e))
		s, err := b.Finish(Auth{})
		must(t, err)
		return open(t, s).Bucket([]byte(KeyBucket)).Get(ChangeKey(2, 0))
	}
	if early, late := stored(now), stored(now.Add(time.Hour)); len(early) == 0 || !bytes.Equal(early, late) {
		t.Errorf("the members store %x and %x", early, late)
	}
}
