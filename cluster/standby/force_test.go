package standby

import (
	"slices"
	"testing"
	"time"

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
	for _, fences := range []bool{false, true} {
		following(t, kv.SourceSett, func(w *world) {
			w.with(func() { w.forcesAsLevel4, w.down = !fences, true })
			announced := w.f.Status().FencesOnReturn
			w.ok(w.steps(kv.SwitchForce))
			w.with(func() { w.down = false })
			w.pass(2 * returnPause)
			warns := w.f.State().Warning != ""
			w.want("the announced fence", func() bool { return warns && announced && w.fence != 0 == fences })
		})
	}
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
