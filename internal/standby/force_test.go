package standby

import (
	"crypto/x509"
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
		expired := x509.CertificateInvalidError{Reason: x509.Expired}
		warns("has expired", func() { w.hook = func(string) error { return expired } })
		warns("", func() { w.hook = func(string) error { return x509.UnknownAuthorityError{} } })
		warns("", func() { w.hook = nil })
		warns("BOTH", func() { w.down = false })
		warns("BOTH", func() { w.rec.Forced, w.rec.Version = time.Now().Add(-returnTime), w.rec.Version+1 })
		warns("", func() { w.id = "rebuilt" })
		w.want("the end of the watch", func() bool { return w.rec.Forced.IsZero() && w.fence == 0 })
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
