package standby

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/kv"
)

func TestFollowsKeysLeasesAndSetup(t *testing.T) {
	following(t, kv.SourceSett, func(w *world) {
		w.put("a", "d")
		w.write(nil, "b")
		w.with(func() { w.leases, w.setup.Quotas = []kv.Lease{{ID: 7}}, make([]kv.DirectoryQuota, 1) })
		w.pass(2 * time.Second)
		w.wantEqual()

		w.with(func() { // the model's store checks the order
			w.setup.Quotas = nil
			w.history = append(w.history, role.Revision{Number: w.head() + 1, NewSetup: true})
		})
		w.pass(time.Second)
		w.apart(func() { w.with(func() { w.oldest = w.head() }) })
		w.stop()
		w.put("e")
		w.start()
		w.pass(time.Second)
		w.wantEqual()
		w.want("one copy", func() bool { return w.copies == 1 })
	})
}

func TestReadingOverlapsWithBoundedBatches(t *testing.T) {
	following(t, kv.SourceEtcd, func(w *world) {
		const size = 64 << 10
		w.with(func() { w.slow["replay"] = 100 * time.Millisecond })
		w.write(make([]byte, size), numbered(400)...)
		w.pass(50 * time.Millisecond)
		w.want("a full queue", func() bool { return w.rev == 4 && w.sent-w.rev == queueBytes/size-1 })
		w.pass(3 * time.Second)
		w.wantEqual()
		w.want("full batches", func() bool { return w.biggestBatch == batchBytes/size })

		w.write(make([]byte, queueBytes+1), "big")
		w.put(numbered(5000)...)
		w.pass(time.Second)
		w.wantEqual()
	})
}

func TestGapMakesNewCopy(t *testing.T) {
	following(t, kv.SourceEtcd, func(w *world) {
		w.apart(func() {
			w.write(nil, "b", "c")
			w.put("a", "b", "d")
			w.with(func() { w.oldest, w.slow["store copy"] = w.head(), 5*time.Second })
		})
		st := w.f.Status()
		if st.Copy == nil || st.Copy.Keys != 3 || st.Copy.All != 3 || st.Revision != 4 || !st.Copied {
			w.Fatalf("status during the copy: %+v, %+v", st, st.Copy)
		}
		w.wantText(st.Copy.Reason, "no longer has the revision")
		w.wantText(w.f.State().Warning, "copying")
		w.pass(5 * time.Second)
		w.wantEqual()
	})
}

func TestSourceThatWentBackStopsTheStandby(t *testing.T) {
	compact := func(w *world) { w.with(func() { w.oldest = w.head() }) }
	// Each source has lost the revisions 5 and 6, which changed a and created d.
	for name, after := range map[string]func(w *world){
		"behind":              func(*world) {},
		"ahead":               func(w *world) { w.put("a", "x", "y") },
		"ahead with a delete": func(w *world) { w.put("x"); w.write(nil, "x") },
		"ahead and compacted": func(w *world) { w.write(nil, "b", "c"); w.put("x", "y"); compact(w) },
		"compacted, with a key from the lost time": func(w *world) { w.put("a", "x", "x", "y"); compact(w) },
		"restored by Sett": func(w *world) {
			w.write(nil, "a", "b", "c")
			w.with(func() { w.oldest, w.restored = w.head(), w.head() })
		},
	} {
		t.Run(name, func(t *testing.T) {
			following(t, kv.SourceEtcd, func(w *world) {
				w.put("a", "d")
				w.pass(time.Second)
				var good items
				w.apart(func() {
					w.with(func() { good, w.history = w.at(6), w.history[:3] })
					after(w)
				})
				w.wantText(w.f.State().Warning, "went back in time")
				w.refused(w.follow(false), "went back in time")

				w.stop()
				w.put("a", "d", "z")
				w.start()
				w.pass(2 * time.Second)
				w.wantText(w.f.Status().Problem, "--discard")
				w.refused(w.follow(false), "--discard")
				w.refused(w.steps(kv.SwitchCheck), "went back in time")
				w.refused(w.steps(kv.SwitchDrain), "went back in time")
				w.want("the good copy", func() bool { return w.rev == 6 && reflect.DeepEqual(w.data, good) })

				w.ok(w.follow(true))
				w.pass(time.Second)
				w.wantEqual()
			})
		})
	}
}

func TestFollowTriesTheSourceFirst(t *testing.T) {
	for want, spoil := range map[string]func(w *world){
		"can't read the source": func(w *world) { w.failing("head") },
		"can't be copied":       func(w *world) { w.failing("setup") },
		"this cluster itself":   func(w *world) { w.id = "standby" },
		"only an empty cluster": func(w *world) { w.with(func() { w.rev = 2 }) },
		"need none: n2":         func(w *world) { w.setup.NeedsCertificate, w.open = true, []string{"n2"} },
	} {
		simulate(t, kv.SourceEtcd, func(w *world) {
			spoil(w)
			w.slow["setup"] = 3 * time.Second
			w.refused(w.follow(false), want)
			w.want("no record", func() bool { return w.rec.Version == 0 })
		})
	}
}

func TestMalformedRequestsAreRejected(t *testing.T) {
	following(t, kv.SourceSett, func(w *world) {
		for want, src := range map[string]kv.StandbySource{
			"must be etcd or sett": {Kind: "consul", Endpoints: []string{"model"}},
			"endpoints, not 0":     {Kind: kv.SourceSett},
			"has a user":           {Kind: kv.SourceSett, Endpoints: []string{"http://root:secret@model"}},
		} {
			w.wantText(fmt.Sprint(w.f.Follow(w.Context(), src)), want)
			w.wantText(fmt.Sprint(w.f.Switch(w.Context(), kv.Switch{Step: kv.SwitchDrain, Back: &src})), want)
		}
		w.wantText(fmt.Sprint(w.steps("jump")), `no step "jump"`)
	})
}

func TestAnotherClusterIsRefused(t *testing.T) {
	following(t, kv.SourceEtcd, func(w *world) {
		w.with(func() { w.id = "other" })
		w.put("d")
		w.refused(w.follow(true), "lead to the etcd cluster other")
		w.pass(time.Second)
		w.wantText(w.f.Status().Problem, "another cluster")
		w.want("the old revision", func() bool { return w.rev == 4 })
	})
}

func TestOpenStandbyOfClosedSourceGetsNoKeys(t *testing.T) {
	following(t, kv.SourceEtcd, func(w *world) {
		w.apart(func() {
			w.with(func() { w.setup.NeedsCertificate, w.open = true, []string{"n2"} })
			w.put("secret")
		})
		w.want("the old revision", func() bool { return w.rev == 4 })
		w.refused(w.steps(kv.SwitchCheck), "tls-client-ca")
		w.with(func() { w.open = nil })
		w.pass(3 * time.Second)
		w.wantEqual()
	})
}

func TestLagGrowsWithoutEvidence(t *testing.T) {
	for name, stall := range map[string]func(w *world){
		"silent source": func(w *world) { w.with(func() { w.slow["head"] = time.Hour }) },
		"slow store":    func(w *world) { w.with(func() { w.slow["replay"] = time.Hour }); w.put("d") },
		"no leader":     func(w *world) { w.lead(false) },
		"node behind its leader": func(w *world) {
			w.with(func() { w.leaderStatus = &kv.StandbyStatus{Copied: true, Revision: 5} })
			w.lead(false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			following(t, kv.SourceEtcd, func(w *world) {
				wantLag := func(least time.Duration) {
					w.Helper()
					if lag := w.f.Status().Lag; lag < least || lag > least+2*time.Second {
						w.Fatalf("the lag is %s, want %s", lag, least)
					}
				}
				wantLag(0)
				stall(w)
				w.pass(40 * time.Second)
				wantLag(40 * time.Second)
				w.stop()
				w.start()
				w.pass(time.Second)
				wantLag(41 * time.Second)
				w.wantText(w.f.State().Warning, "behind")

				w.with(func() { w.leaderStatus = &kv.StandbyStatus{Copied: true, Revision: 4, Lag: 5 * time.Second} })
				w.lead(false)
				w.pass(time.Second)
				wantLag(5 * time.Second)
			})
		})
	}
}

func TestPlantedDifferenceBlocksTheSwitch(t *testing.T) {
	plants := map[string]func(*kv.Item){
		"its value":           func(it *kv.Item) { it.Value = nil },
		"its create revision": func(it *kv.Item) { it.CreateRevision++ },
		"its revision":        func(it *kv.Item) { it.ModRevision++ },
		"its version":         func(it *kv.Item) { it.Version++ },
		"its content type":    func(it *kv.Item) { it.ContentType = "text/plain" },
		"its expiry time":     func(it *kv.Item) { it.ExpiresAt = time.Now() },
		"its lease":           func(it *kv.Item) { it.Lease = 1 },

		`only the source has the key "b"`:   func(it *kv.Item) { it.Key = "d" },
		`only the standby has the key "ab"`: func(it *kv.Item) { it.Key = "ab" },
	}
	if len(plants) != reflect.TypeFor[kv.Item]().NumField()-1 { // Key has two; PutVersion and OmittedBytes have none
		t.Error("kv.Item has a new field: compare it in differentField, and add it here")
	}
	for want, plant := range plants {
		following(t, kv.SourceSett, func(w *world) {
			w.with(func() {
				it := w.data["b"]
				delete(w.data, "b")
				plant(&it)
				w.data[it.Key] = it
			})
			w.refused(w.steps(kv.SwitchCheck), want)
			w.put("b")
			w.refused(w.steps(kv.SwitchCheck), want)
			w.refused(w.steps(kv.SwitchDrain), want)
			w.wantText(w.f.State().Warning, "differs")
			w.ok(w.follow(false))
			w.pass(time.Second)
			w.wantEqual()
			w.ok(w.switchOver())
		})
	}
}

func TestRoutineComparisonIsPacedAndOutlastsCompactions(t *testing.T) {
	following(t, kv.SourceEtcd, func(w *world) {
		w.write(make([]byte, proofRate/4), numbered(40)...)
		w.with(func() { w.keepsFor = 3 })
		w.pass(proofPause + 8*time.Second)
		w.want("the first comparison", func() bool { return w.rec.Comparison.Keys == 3 })
		w.pass(3 * time.Second)
		w.want("a second one", func() bool { return w.rec.Comparison.Keys == 43 })
		w.wantEqual()

		w.with(func() { delete(w.data, "key9") })
		w.pass(proofPause + 11*time.Second)
		w.wantText(w.f.Status().Problem, `only the source has the key "key9"`)
	})
}
