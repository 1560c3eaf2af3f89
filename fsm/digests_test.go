package fsm

import (
	"fmt"
	"maps"
	"testing"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// TestMilestonesDontDependOnDelivery: nodes that get the log in different bundles, and are at different revisions, can still
// compare their data at the last milestones.
func TestMilestonesDontDependOnDelivery(t *testing.T) {
	long.NoRace(t)
	t.Parallel()
	const last = (milestones+2)*milestoneEvery + 100
	digests := func(bundle int) map[kv.Revision]string {
		m := newMachine(t)
		var logs []Log
		for rev := 2; rev <= last+bundle; rev++ {
			cmd, err := encodeTxn(kv.Txn{Then: []kv.Op{put(fmt.Sprint("k", rev%50), fmt.Sprint(rev))}}, 0)
			if err != nil {
				t.Fatal(err)
			}
			if logs = append(logs, m.entry(1000, cmd)); len(logs) == bundle || rev == last+bundle {
				m.ApplyBatch(logs)
				logs = nil
			}
		}
		out := m.Digests()
		delete(out, kv.Revision(last+bundle))
		return out
	}
	a, b := digests(7), digests(61)
	if len(a) != milestones || !maps.Equal(a, b) {
		t.Errorf("the digests differ:\n%v\n%v", a, b)
	}
	if _, ok := a[(milestones+2)*milestoneEvery]; !ok {
		t.Errorf("the last milestone is missing: %v", a)
	}
}
