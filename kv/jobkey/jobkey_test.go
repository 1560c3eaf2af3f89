package jobkey

import "testing"

func TestTimeOfAnIDOutlastsANewRevision(t *testing.T) {
	const added, raised = earliestMillis + 1000, 31_688_021_717_000
	for _, c := range []struct{ first, now uint64 }{{7, 7}, {raised, raised}, {7, 9}, {7, raised}} {
		if ms, ok := AddedAt(ID(Serial(added, c.first), 0), c.now, added+1); !ok || ms != added {
			t.Errorf("%+v: the time is %d, want %d", c, ms, uint64(added))
		}
	}
}
