package standby

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

// sites has the facts of a world that concern more than its data.
type sites struct {
	phase  kv.StandbyPhase // of the source
	survey role.Survey
	traits role.Traits // of the standby
	newLog bool
	bytes  uint64 // the size that the store reports
}

func (w *world) Traits(context.Context) (members map[string]role.Traits) {
	w.with(func() {
		w.traits.NeedsCertificate = w.setup.NeedsCertificate
		members = map[string]role.Traits{"n1": w.traits}
		for _, id := range w.open {
			members[id] = role.Traits{}
		}
	})
	return members
}

func (s *modelSource) Survey(ctx context.Context) (role.Survey, error) {
	return ask(ctx, s, "survey", func(w *world) (role.Survey, error) {
		w.survey.Traits.NeedsCertificate = w.setup.NeedsCertificate
		return w.survey, nil
	})
}

func (s *modelSource) WasRestored(ctx context.Context, _ kv.Revision) (bool, error) {
	return ask(ctx, s, "log", func(w *world) (bool, error) { return w.newLog, nil })
}

func (s modelStore) Erase(context.Context, uint64, kv.Revision) error { return nil }
func (s modelStore) AllowsMore(role.Setup) (bool, error)              { return false, nil }
func (s modelStore) HasRevoked(kv.Token) bool                         { return false }
func (s modelStore) Active() bool                                     { return true }
func (s modelStore) HasLeases() bool                                  { return false }
func (s modelStore) KeptCopy() kv.Revision                            { return 0 }
func (s modelStore) DelayedQueue() (string, error)                    { return "", nil }
func (s modelStore) Age() time.Duration                               { return time.Hour }

func (w *world) wantFinding(code kv.FindingCode) {
	w.Helper()
	found := slices.DeleteFunc(w.f.Findings(), func(f kv.Finding) bool { return f.Code == health.StandbyAtRisk })
	if len(found) != 1 || found[0].Code != code {
		w.Fatalf("got the findings %v, want %s", found, code)
	}
}

func TestLagCountsFromTheWriter(t *testing.T) {
	for phase, want := range map[kv.StandbyPhase]string{
		kv.StandbyDrained: "behind its", kv.StandbyFenced: "behind its", kv.StandbyFollowing: "no cluster takes writes",
	} {
		following(t, kv.SourceSett, func(w *world) {
			w.with(func() { w.phase = phase })
			w.pass(40 * time.Second)
			if lag := w.f.Status().Lag; lag < 40*time.Second {
				w.Fatalf("%s: the lag is %s", phase, lag)
			}
			w.wantText(w.f.Status().Problem, want)
			w.with(func() { w.phase = kv.StandbyNone })
			w.pass(2 * time.Second)
			w.wantEqual()
			w.wantText(w.f.Status().Problem, "")
		})
	}
}

func TestEachLackNamesItsSettingAndMembers(t *testing.T) {
	with := func(f kv.NodeFeatures) role.Traits { return role.Traits{Features: &f, Closed: true} }
	bare := with(kv.NodeFeatures{})
	for remedy, c := range map[string]struct {
		source, own role.Traits
		blocks      string
	}{
		"backup-key-file": {role.Traits{Backups: true, EncryptedBackups: true}, role.Traits{Backups: true}, "etcd sett"},
		"backup-target":   {role.Traits{Backups: true, EncryptedBackups: true}, role.Traits{}, ""},
		"etcd-addr":       {with(kv.NodeFeatures{EtcdAPI: true}), bare, "etcd"},
		"tls-cert":        {with(kv.NodeFeatures{TLS: true}), bare, "etcd"},
		"or off":          {bare, with(kv.NodeFeatures{TLS: true}), "etcd"},
		"without them":    {role.Traits{}, bare, "etcd sett"},
		"tls-client-ca":   {role.Traits{}, role.Traits{NeedsCertificate: true}, "etcd sett"},
		"etcd-cert-login": {with(kv.NodeFeatures{CertLogin: true}), bare, "etcd sett"},
		"free space":      {role.Traits{}, role.Traits{DiskFull: true}, "etcd sett"},
		"key-file":        {with(kv.NodeFeatures{Encrypted: true}), bare, ""},
	} {
		found := lacks(c.source, map[string]role.Traits{"n1": c.source, "n2": c.own})
		if len(found) != 1 || !strings.HasSuffix(found[0].Remedy, remedy+" on n2") {
			t.Errorf("%s: %v", remedy, found)
		}
		for _, kind := range []kv.SourceKind{kv.SourceEtcd, kv.SourceSett} {
			if err := mayReplace(kind, found); (err != nil) != strings.Contains(c.blocks, string(kind)) {
				t.Errorf("%s, from %s: %v", remedy, kind, err)
			}
		}
	}
}

func TestUnfitStandbyNeedsConsentOrForce(t *testing.T) {
	following(t, kv.SourceEtcd, func(w *world) {
		w.with(func() {
			w.survey.Traits.Features, w.traits.Features = &kv.NodeFeatures{EtcdAPI: true}, &kv.NodeFeatures{}
		})
		w.refused(w.steps(kv.SwitchCheck), "etcd-addr on n1")
		w.refused(w.steps(kv.SwitchDrain), "--allow-unfit")
		w.ok(w.f.Switch(w.Context(), kv.Switch{Step: kv.SwitchCheck, AllowUnfit: true}))
		w.with(func() { w.down = true })
		w.lead(true) // the next job can't survey the source
		w.pass(2 * surveyPause)
		w.wantFinding(health.StandbyPorts)
		w.ok(w.steps(kv.SwitchForce))
	})
}

func TestPlainBackupsOfAnEncryptingSourceAreRefused(t *testing.T) {
	simulate(t, kv.SourceSett, func(w *world) {
		w.with(func() { w.survey.Traits.EncryptedBackups, w.traits.Backups = true, true })
		w.refused(w.follow(false), "backup-key-file")
		w.with(func() { w.traits.EncryptedBackups = true })
		w.ok(w.follow(false))
		w.with(func() { w.traits.EncryptedBackups = false })
		w.pass(2 * surveyPause)
		w.wantText(w.f.State().Warning, "plain text")
		w.ok(w.follow(false))
	})
}

func TestRestoreThatLooksLikeDeletesStopsTheStandby(t *testing.T) {
	following(t, kv.SourceEtcd, func(w *world) {
		w.apart(func() {
			w.write(nil, "b", "c")
			w.with(func() { w.oldest, w.newLog = w.head(), true })
		})
		w.wantText(w.f.Status().Problem, "Raft log")
		w.want("all keys", func() bool { return len(w.data) == 3 })
	})
}

func TestSourceWithoutDigestsIsReadSeldom(t *testing.T) {
	following(t, kv.SourceEtcd, func(w *world) {
		calls := map[string]int{}
		w.with(func() {
			w.bytes, w.leases = 1<<30, make([]kv.Lease, 30_000)
			w.hook = func(call string) error { calls[call]++; return nil }
		})
		w.pass(proofAge + time.Minute)
		w.want("few reads", func() bool { return calls["keys"] == 0 && calls["leases"] < 20 })
		w.with(func() { delete(w.data, "b") })
		w.refused(w.steps(kv.SwitchDrain), `only the source has the key "b"`)
	})
}

func TestDigestCoversEachField(t *testing.T) {
	variants := []kv.Item{
		{}, {Key: "a"}, {Value: []byte("a")}, {ContentType: "a"}, {CreateRevision: 1}, {ModRevision: 1}, {Version: 1},
		{Lease: 1}, {ExpiresAt: time.UnixMilli(1)},
	}
	var sums []string
	for _, it := range variants {
		d, err := role.NextDigest(list(items{"": it}, 1, ""))
		if err != nil || slices.Contains(sums, string(d.Sum)) {
			t.Errorf("%+v has the digest of another item: %v", it, err)
		}
		sums = append(sums, string(d.Sum))
	}
	// A standby never asks for sizes, so OmittedBytes is 0.
	if len(variants) != reflect.TypeFor[kv.Item]().NumField()-1 { // one is empty; see differentField for PutVersion
		t.Error("kv.Item has a new field, which the digest must cover")
	}
	if _, err := role.NextDigest(&listing{err: errDown}); !errors.Is(err, errDown) {
		t.Errorf("a failed read gave %v", err)
	}
}
