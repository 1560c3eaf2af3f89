package standby

import (
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/finding"
	"github.com/settkv/sett/kv"
)

func TestForceIsBlockedByAnyClusterButThisOne(t *testing.T) {
	following(t, kv.SourceSett, func(w *world) {
		w.with(func() { w.id = "recovered" })
		w.refused(w.steps(kv.SwitchForce), "still responds")
		w.with(func() { w.id = "standby" })
		w.ok(w.steps(kv.SwitchForce))
	})
}

func TestReturnOfALostSourceIsReported(t *testing.T) {
	following(t, kv.SourceEtcd, func(w *world) {
		warns := func(text string, change func()) {
			w.Helper()
			w.with(change)
			w.pass(2 * returnPause)
			w.wantText(w.f.Status().Problem, text)
			w.wantText(w.f.State().Warning, text)
		}
		w.with(func() { w.down = true })
		w.ok(w.steps(kv.SwitchForce))
		w.ok(w.steps(kv.SwitchConfirm))
		warns("", func() {})
		warns("rejects the stored", func() { w.hook = func(string) error { return kv.ErrForbidden } })
		warns("", func() { w.hook = nil })
		warns("BOTH", func() { w.down = false })
		warns("another cluster", func() {
			w.id, w.rec.Watches = "rebuilt", slices.Clone(w.rec.Watches)
			w.rec.Watches[0].Since, w.rec.Version = time.Now().Add(-returnTime), w.rec.Version+1
		})
		w.pass(time.Minute)
		warns("another cluster", func() {})
		warns("", func() { w.down = true })
		w.want("the end of the watch", func() bool { return len(w.rec.Watches) == 0 && w.fence == 0 })
	})
}

// The model's source names no standbys, like etcd and Sett 0.2.0.
func TestForcedStandbyThatKnowsNoSiblingsNeedsAConfirmation(t *testing.T) {
	for _, kind := range kinds {
		following(t, kind, func(w *world) {
			w.refused(w.steps(kv.SwitchConfirm), "nothing to confirm")
			w.with(func() { w.down = true })
			w.ok(w.steps(kv.SwitchForce))
			w.stop()
			w.start()
			w.pass(2 * returnPause)
			found := w.f.Findings()
			w.want("a grave finding", func() bool {
				return len(found) == 1 && found[0].Code == finding.Unconfirmed && isGrave(found[0])
			})
			w.wantText(w.f.State().Warning, "sett standby confirm")
			w.ok(w.steps(kv.SwitchConfirm))
			w.wantText(w.f.State().Warning, "")
			w.want("the watch", func() bool { return len(w.rec.Watches) == 1 })
		})
	}
}

func TestEtcdThatReturnsAfterASwitchIsReported(t *testing.T) {
	following(t, kv.SourceEtcd, func(w *world) {
		w.ok(w.switchOver())
		w.with(func() { w.down, w.fence = false, 0 })
		w.pass(2 * returnPause)
		w.wantText(w.f.State().Warning, "BOTH")
		w.want("no new fence", func() bool { return w.fence == 0 })
	})
}

// A forced switch of an older version may have been a drill, and has announced no fence.
func TestOnlyAnAnnouncedFenceIsRaised(t *testing.T) {
	for level, fences := range map[uint64]bool{feature.Level4: false, feature.Watches: true} {
		following(t, kv.SourceSett, func(w *world) {
			w.with(func() { w.level, w.down = level, true })
			announced := w.f.Status().FencesOnReturn
			w.ok(w.steps(kv.SwitchForce))
			w.with(func() { w.level, w.down = feature.Highest, false })
			w.pass(2 * returnPause)
			warns := w.f.State().Warning != ""
			w.want("the announced fence", func() bool { return warns && announced == fences && w.fence != 0 == fences })
		})
	}
}

func TestMembersAreRecordedFromTheirFeatureLevel(t *testing.T) {
	following(t, kv.SourceSett, func(w *world) {
		records := func(level uint64, listed []string, want ...string) {
			w.Helper()
			w.with(func() { w.level, w.members = level, listed })
			w.pass(2 * membersPause)
			w.want("the members", func() bool { return slices.Equal(w.rec.Members, want) })
			w.wantEqual()
		}
		records(feature.Level4, []string{"b"})
		records(feature.Watches, []string{"b", "own", "model", "a"}, "a", "b")
		records(feature.Watches, []string{"c"}, "c")
	})
}

func TestNeedForCertificatesIsRecorded(t *testing.T) {
	following(t, kv.SourceSett, func(w *world) {
		for _, needs := range []bool{true, false} {
			w.with(func() { w.setup.NeedsCertificate = needs })
			w.pass(3 * time.Second)
			w.want("the source's need", func() bool { return w.rec.NeedsCertificate == needs })
			w.wantEqual()
		}
	})
}
