package fsm

import (
	"fmt"
	"testing"

	"github.com/settkv/sett/kv"
)

// A backup sends nothing while it compares its entries with the digest. If that took a lookup for each later change, the
// client would give up on the backup of an old pin.
func TestBackupOfThePastLooksUpEachKeyOnce(t *testing.T) {
	t.Parallel()
	const keys, rounds = 10, 50
	m := newRotting(t)
	var past kv.Revision
	for round := range rounds {
		// The keys "lock" and "old" exist in every other round; only "old" exists at the revision of the backup.
		ops := []kv.Op{put("lock", ""), del("old")}
		if round%2 == 0 {
			ops = []kv.Op{del("lock"), put("old", "")}
		}
		for i := range keys {
			ops = append(ops, put(fmt.Sprint("key", i), fmt.Sprint(round)))
		}
		if rev := m.mustTxn(ops...).Revision; round == 0 {
			past = rev
		}
	}
	m.mustTxn(del("key0"), put("key0", "again"), put("old", "again"))

	before := m.store.Engine().Stats().Reads
	m.must(m.backUp(0, past))
	if reads := m.store.Engine().Stats().Reads - before; reads > 5*keys {
		t.Errorf("%d lookups for %d keys that changed %d times each", reads, keys, rounds)
	}
}
