package standby

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

var kinds = []kv.SourceKind{kv.SourceEtcd, kv.SourceSett}

// load writes keys and leases to the source faster than one replay takes, so that the standby always lags.
func (w *world) load() (stop func()) {
	w.with(func() { w.slow["replay"] = 60 * time.Millisecond })
	ctx, cancel := context.WithCancel(w.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for ok := true; ok; ok = wait.For(ctx, 40*time.Millisecond) {
			w.put("load")
			w.with(func() { w.leases = []kv.Lease{{ID: kv.LeaseID(w.head())}} })
		}
	})
	return func() { cancel(); writer.Wait() }
}

func (w *world) wantPhase(p kv.StandbyPhase) {
	w.Helper()
	w.want(fmt.Sprintf("the phase %q", p), func() bool { return w.rec.Phase == p })
}

// The model's store fails every test that promotes before the source is drained and retired.
func TestSwitchUnderLoad(t *testing.T) {
	for _, kind := range kinds {
		following(t, kind, func(w *world) {
			defer w.load()()
			w.refused(w.steps(kv.SwitchPromote), "only a drained one")
			w.ok(w.steps(kv.SwitchAbort, kv.SwitchCheck))
			began := time.Now()
			w.ok(w.steps(kv.SwitchDrain, kv.SwitchDrain))
			w.wantText(w.f.State().Warning, "not finished")
			w.ok(w.switchOver())
			if pause := time.Since(began); pause > 150*time.Millisecond { // two replays, and no polling
				w.Errorf("writes paused for %s of simulated time", pause)
			}
			w.ok(w.switchOver())
			w.refused(w.steps(kv.SwitchAbort), "too late")
			w.wantPhase(kv.StandbyNone)
		})
	}
}

// interrupt kills the leader at its nth call, before or after the effect, while run uses it. It then starts another.
func (w *world) interrupt(n int, run func() error) (killed bool) {
	w.with(func() {
		w.hook = func(string) error {
			n--
			if n >= 0 {
				return nil
			}
			killed, w.deposed = true, true
			w.f.Stop()
			return errDown
		}
	})
	err := run()
	w.stop()
	w.with(func() { w.hook, w.deposed = nil, false })
	w.start()
	if !killed {
		w.ok(err)
	}
	return killed
}

func TestSwitchInterruptedAtEveryCall(t *testing.T) {
	for _, kind := range kinds {
		for _, abort := range []bool{false, true} {
			phases := map[kv.StandbyPhase]bool{}
			for n, killed := 0, true; killed; n += long.Size(3, 1) {
				following(t, kind, func(w *world) {
					stop := w.load()
					defer stop()
					killed = w.interrupt(n, w.switchOver)
					phases[w.f.Status().Phase] = true
					defer func() {
						if w.Failed() {
							w.Logf("source %s, abort %t, killed at call %d", kind, abort, n)
						}
					}()
					if !abort {
						w.with(func() { w.down = false }) // a node that has restarted must see etcd again
						w.pass(time.Second)
						w.ok(w.switchOver())
						w.wantPhase(kv.StandbyNone)
						return
					}
					w.with(func() { w.down = false })
					if err := w.steps(kv.SwitchAbort); err != nil {
						w.refused(err, "too late")
						w.wantPhase(kv.StandbyNone)
						return
					}
					stop()
					w.pass(2 * time.Second)
					w.wantEqual()
					w.want("a writable source", func() bool { return !w.retired })
				})
			}
			if len(phases) != 5 {
				t.Errorf("the kills hit only the phases %v", phases)
			}
		}
	}
}

func TestCopyAndAbortInterruptedAtEveryCall(t *testing.T) {
	for n, killed := 0, true; killed; n++ {
		simulate(t, kv.SourceEtcd, func(w *world) {
			killed = w.interrupt(n, func() error {
				if err := w.follow(false); err != nil {
					return err
				}
				w.pass(100 * time.Millisecond)
				return w.steps(kv.SwitchDrain, kv.SwitchAbort)
			})
			w.ok(w.follow(false))
			w.ok(w.steps(kv.SwitchAbort))
			w.put("d")
			w.pass(time.Second)
			w.wantEqual()
		})
	}
}

func TestRacingCommandsLeaveOneWritableSide(t *testing.T) {
	for delay := range 30 {
		following(t, kv.SourceSett, func(w *world) {
			var commands sync.WaitGroup
			for range 2 {
				commands.Go(func() {
					if w.steps(kv.SwitchDrain, kv.SwitchPromote) == nil && w.f.Status().Phase != kv.StandbyNone {
						w.Error("a switch succeeded without a promotion")
					}
				})
			}
			w.pass(time.Duration(delay) * time.Millisecond / 2)
			aborted := w.steps(kv.SwitchAbort)
			commands.Wait()
			w.want(fmt.Sprintf("one writable side (delay %d, abort: %v)", delay, aborted), func() bool {
				return w.retired && w.rec.Phase == kv.StandbyNone ||
					!w.retired && w.fence == 0 && w.rec.Phase == kv.StandbyFollowing
			})
		})
	}
}

func TestStepsOutliveRequests(t *testing.T) {
	following(t, kv.SourceSett, func(w *world) {
		w.with(func() {
			w.slow = map[string]time.Duration{"keys": 2 * joinTime, "check fence": 3 * time.Second, "fence": joinTime}
		})
		w.ok(w.switchOver())
		w.wantPhase(kv.StandbyNone)
	})
}

func TestDrainNeedsRecentComparisonAndSmallLag(t *testing.T) {
	following(t, kv.SourceEtcd, func(w *world) {
		w.with(func() {
			w.slow["keys"], w.rec.Comparison = time.Second, &kv.StandbyComparison{Time: time.Now().Add(-2 * proofAge)}
		})
		w.failing("keys")
		w.pass(2 * proofPause)
		w.refused(w.steps(kv.SwitchDrain), "could not compare itself")
		w.failing("")
		w.pass(3 * time.Second)
		w.ok(w.steps(kv.SwitchCheck))
		w.with(func() { w.slow["replay"] = time.Hour })
		w.put("d")
		w.pass(2 * switchLag)
		w.refused(w.steps(kv.SwitchDrain), "behind its source")
		w.want("no switch", func() bool { return w.rec.Fence.Number == 0 })
	})
}

func TestFailedDrainLiftsTheFence(t *testing.T) {
	after := func(name string, do func(*world)) func(*world) {
		return func(w *world) {
			w.with(func() {
				w.hook = func(call string) error {
					if call == name {
						do(w)
					}
					return nil
				}
			})
		}
	}
	for want, spoil := range map[string]func(w *world){
		"did not end within":             func(w *world) { w.failing("count") },
		"has 2 keys, and the source 3":   after("fence", func(w *world) { delete(w.data, "a") }),
		"went back in time":              after("fence", func(w *world) { w.history = w.history[:1] }),
		"only the standby has the lease": after("fence", func(w *world) { w.keptLease = 1 }),
	} {
		following(t, kv.SourceSett, func(w *world) {
			spoil(w)
			w.refused(w.steps(kv.SwitchDrain), want)
			version := w.f.record().Version
			w.refused(w.steps(kv.SwitchDrain), "takes writes again")
			w.want("no second fence", func() bool { return w.fence == 0 && w.rec.Version == version })
		})
	}
}

func TestAbortSaysThatTheSourceIsStillFenced(t *testing.T) {
	following(t, kv.SourceEtcd, func(w *world) {
		w.ok(w.steps(kv.SwitchDrain))
		w.apart(func() { w.wantText(fmt.Sprint(w.steps(kv.SwitchAbort)), "may still be fenced") })
		w.wantEqual()
	})
}

func TestAbortEndsADrainThatHasNotFencedYet(t *testing.T) {
	following(t, kv.SourceSett, func(w *world) {
		w.with(func() { w.slow["check fence"] = 500 * time.Millisecond })
		drained := make(chan error, 1)
		go func() { drained <- w.steps(kv.SwitchDrain) }()
		w.pass(100 * time.Millisecond)
		w.ok(w.steps(kv.SwitchAbort))
		w.refused(<-drained, "was aborted")
		w.wantEqual()
	})
}

func TestLateFenceIsLifted(t *testing.T) {
	following(t, kv.SourceEtcd, func(w *world) {
		w.ok(w.steps(kv.SwitchDrain, kv.SwitchAbort))
		w.pass(time.Second)
		w.with(func() { w.fence = w.rec.Fence.Number })
		w.pass(sweepPause)
		w.wantEqual()

		old := w.f.record().Fence
		w.ok(w.steps(kv.SwitchDrain))
		w.ok((&modelSource{w: w}).Unfence(w.Context(), old))
		w.want("the new fence after a late request to lift the old one", func() bool { return w.fence != 0 })
	})
}

func TestLiftedFenceBlocksThePromotion(t *testing.T) {
	following(t, kv.SourceEtcd, func(w *world) {
		w.ok(w.steps(kv.SwitchDrain))
		w.with(func() { w.fence = 0 })
		w.refused(w.steps(kv.SwitchPromote), "fence was lifted")

		// etcd takes a write and stops, and the request for the promotion reaches the store before the verdict.
		w.ok(w.steps(kv.SwitchCheck, kv.SwitchDrain))
		w.pass(50 * time.Millisecond)
		w.with(func() { w.fence, w.slow["change"] = 0, 20*time.Millisecond })
		promoted := make(chan error)
		go func() { promoted <- w.steps(kv.SwitchPromote) }()
		w.pass(time.Millisecond)
		w.put("late")
		w.pass(time.Millisecond)
		w.apart(func() { w.wantText(fmt.Sprint(<-promoted), "has taken writes after revision 4") })
		w.wantEqual()
		w.ok(w.switchOver())
	})
}

func TestForceNeedsALostSource(t *testing.T) {
	simulate(t, kv.SourceEtcd, func(w *world) {
		w.refused(w.steps(kv.SwitchForce), "no standby")
		w.refused(w.steps(kv.SwitchPromote), "no standby")
		w.ok(w.follow(false))
		w.pass(time.Second)
		w.refused(w.steps(kv.SwitchForce), "still responds")
		w.with(func() { w.hook = func(string) error { return kv.ErrForbidden } })
		w.refused(w.steps(kv.SwitchForce), "still responds")
		w.with(func() { w.hook, w.slow["head"] = nil, time.Hour })
		w.ok(w.steps(kv.SwitchForce, kv.SwitchForce))
		w.wantPhase(kv.StandbyNone)
	})
}

func TestFailedSwitchDoesNotCompleteByItself(t *testing.T) {
	for _, kind := range kinds {
		following(t, kind, func(w *world) {
			w.ok(w.steps(kv.SwitchDrain))
			w.with(func() { w.down = kind == kv.SourceSett })
			w.wantText(fmt.Sprint(w.steps(kv.SwitchPromote)), "has not ended")
			w.pass(time.Second)
			w.with(func() { w.down = !w.down })
			w.pass(time.Minute)
			w.want("an unfinished switch", func() bool { return w.rec.Phase == kv.StandbyPromoting && !w.retired })
			w.wantText(w.f.Status().Problem, "no command waits")
			w.ok(w.steps(kv.SwitchPromote))
		})
	}
}

func TestRetiredSourceNeedsNoWaitingCommand(t *testing.T) {
	following(t, kv.SourceSett, func(w *world) {
		w.ok(w.steps(kv.SwitchDrain))
		w.failing("retire done")
		w.wantText(fmt.Sprint(w.steps(kv.SwitchPromote)), "has not ended")
		w.failing("")
		w.pass(3 * time.Second)
		w.wantPhase(kv.StandbyNone)
	})
}

func TestEtcdThatStoppedUnobservedBlocksThePromotion(t *testing.T) {
	following(t, kv.SourceEtcd, func(w *world) {
		w.ok(w.steps(kv.SwitchDrain))
		w.stop()
		w.with(func() { w.fence = 0 })
		w.put("unseen")
		w.with(func() { w.down = true })
		w.start()
		w.wantText(fmt.Sprint(w.steps(kv.SwitchPromote)), "could not watch it")
		w.with(func() { w.down = false })
		w.pass(3 * time.Second)
		w.wantEqual()
	})
}

func TestNewLeaderThatSawEtcdStopPromotes(t *testing.T) {
	following(t, kv.SourceEtcd, func(w *world) {
		w.ok(w.steps(kv.SwitchDrain))
		w.lead(false)
		w.with(func() { w.down = true })
		w.pass(3 * blindAfter)
		w.lead(true)
		w.ok(w.steps(kv.SwitchPromote))
	})
}
