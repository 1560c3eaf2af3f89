package schedule

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/snapshot/archive"
	"github.com/settkv/sett/test/check"
)

// isSound checks that the node calls the newest revision restorable, and that it is.
func (w *world) isSound(node int) {
	w.t.Helper()
	s := w.nodes[node].State()
	if s.Lost || s.Warning != "" || int(s.Revision) != len(w.times) {
		w.t.Fatalf("at revision %d the state is %+v; the target has %q", len(w.times), s, w.files(""))
	}
	w.restores(s.Time)
	_, err := w.restore(time.Time{})
	check.Must(w.t, err)
	_, err = w.archive().Setup(w.t.Context())
	check.Must(w.t, err)
}

// reject makes one operation of the target fail. "" ends that.
func (w *world) reject(rejected string) {
	w.hook.Store(new(func(op string) error {
		if op == rejected {
			return errors.New("rejected")
		}
		return nil
	}))
}

func TestDamagedChainIsReportedAndReplaced(t *testing.T) {
	damages := map[string]func(w *world, name string){
		"lost":      func(w *world, name string) { w.remove(name) },
		"emptied":   func(w *world, name string) { w.replace(name, nil) },
		"truncated": func(w *world, name string) { w.replace(name, w.content(name)[:len(w.content(name))-9]) },
		"swapped":   func(w *world, name string) { w.replace(name, w.content(w.files("changes/")[1])) },
		"flipped": func(w *world, name string) {
			content := w.content(name)
			content[len(content)-20] ^= 1
			w.replace(name, content)
		},
		"future": func(w *world, name string) {
			w.replace(strings.ReplaceAll(name, "200001", "200101"), w.content(name)[1:])
		},
	}
	files := map[string]func(*world) string{
		"full":   func(w *world) string { return w.files("sett-")[0] },
		"middle": func(w *world) string { return w.files("changes/")[2] },
		"last":   func(w *world) string { return slices.Max(w.files("changes/")) },
	}
	for kind, damage := range damages {
		for which, file := range files {
			t.Run(kind+" "+which, func(t *testing.T) {
				inWorlds(t, func(t *testing.T, w *world) {
					w.write(7)
					pass(time.Minute)
					w.isSound(0)
					w.reject("put")
					damage(w, file(w))
					pass(time.Minute)
					if s := w.nodes[0].State(); !s.Lost || s.Warning == "" {
						t.Fatalf("the damage is not reported: %+v", s)
					}
					w.reject("")
					pass(70 * time.Second)
					w.write(1)
					w.isSound(0)
					if s := w.nodes[0].State(); s.Notice == "" || len(w.files("sett-c1-2000")) > 2 {
						t.Errorf("%+v; the target has %q", s, w.files("sett-"))
					}
				})
			})
		}
	}
}

func TestNewLeaderVerifiesTheFilesOfOthers(t *testing.T) {
	inWorlds(t, func(_ *testing.T, w *world) {
		times := w.write(9)
		w.leading[0].Store(false)
		name := w.files("changes/")[2]
		w.replace(name, w.content(name)[:len(w.content(name))-1])
		w.leading[1].Store(true)
		w.write(1)
		w.isSound(1)
		w.hasGap(times[7])
	})
}

func TestHangingTargetIsReported(t *testing.T) {
	inWorlds(t, func(t *testing.T, w *world) {
		// If only uploads hang, the checks pass, and nothing but the age of the saved revision tells.
		for writes, hanging := range []string{"all", "all", "put"} {
			saved := len(w.times)
			back := make(chan struct{})
			w.hook.Store(new(func(op string) error {
				if hanging == "all" || hanging == op {
					<-back
				}
				return nil
			}))
			w.write(writes)
			pass(90 * time.Second)
			if s := w.nodes[0].State(); s.Warning == "" || int(s.Revision) != saved {
				t.Errorf("after %d writes: %+v", writes, s)
			}
			close(back)
			pass(10 * time.Second)
			w.isSound(0)
		}
	})
}

func TestUnreadableTargetGetsOneFullBackup(t *testing.T) {
	inWorlds(t, func(t *testing.T, w *world) {
		w.reject("open")
		w.write(2)
		pass(50 * time.Minute)
		if s := w.nodes[0].State(); !s.Lost || len(w.files("sett-")) != 2 {
			t.Errorf("%+v; the target has %q", s, w.files("sett-"))
		}
		w.reject("")
		pass(70 * time.Second)
		w.isSound(0)
	})
}

func TestChainThatKeepsBreakingIsReplacedLessOften(t *testing.T) {
	inWorlds(t, func(t *testing.T, w *world) {
		for end := time.Now().Add(15 * time.Minute); time.Now().Before(end); {
			w.remove(w.files("changes/")...)
			w.write(1)
		}
		if fulls := w.files("sett-"); len(fulls) < 3 || len(fulls) > 10 {
			t.Errorf("the target has %q", fulls)
		}
	})
}

func TestCheckKeepsToItsBudget(t *testing.T) {
	inWorlds(t, func(t *testing.T, w *world) {
		w.write(30)
		access := archive.Access{Series: w.archive().Series, Keys: w.secret.Fingerprint(), Progress: func() {}}
		checker := archive.NewChecker(archive.Budget{Files: 1, Bytes: 1 << 20})
		_, err := checker.Check(t.Context(), access)
		check.Must(t, err)
		var requests atomic.Int64
		w.hook.Store(new(func(string) error {
			requests.Add(1)
			return nil
		}))
		journals := w.files("changes/")
		w.replace(journals[7], nil)
		for range journals {
			_, err = checker.Check(t.Context(), access)
			if n := requests.Swap(0); n > 7 { // three lists, and two files with their receipts
				t.Fatalf("a check has made %d requests", n)
			}
		}
		if !errors.Is(err, archive.ErrCorrupt) {
			t.Errorf("after each file had its turn: %v", err)
		}
	})
}

func TestBackupNow(t *testing.T) {
	inWorlds(t, func(t *testing.T, w *world) {
		w.write(2)
		for i := range 2 { // within one second
			saved, err := w.nodes[0].BackupNow(t.Context())
			if err != nil || saved.Revision != 3 || slices.Index(w.files("sett-"), saved.File) != i+1 {
				t.Errorf("%+v, %v; the target has %q", saved, err, w.files("sett-"))
			}
		}
		w.reject("open")
		if saved, err := w.nodes[0].BackupNow(t.Context()); err == nil {
			t.Errorf("%+v counts as saved, but can't be read", saved)
		}
	})
}

// A restore of all keys ends the history.
func TestFlushLeavesNoGapAroundARestore(t *testing.T) {
	inWorlds(t, func(t *testing.T, w *world) {
		for range 3 {
			w.write(1)
			before := time.Now()
			check.Must(t, w.nodes[0].Flush(t.Context()))
			pass(time.Millisecond)
			w.change(func() { w.times = append(w.times, time.Now()) })
			w.compact()
			check.Must(t, w.nodes[0].Flush(t.Context()))
			w.restores(before, before.Add(2*time.Millisecond))
		}
		if spans, err := w.archive().Spans(t.Context()); err != nil || len(spans) != 4 {
			t.Errorf("each restore begins a span: %v, %v", spans, err)
		}
	})
}

func TestSpansOutlastABadFile(t *testing.T) {
	inWorlds(t, func(t *testing.T, w *world) {
		times := w.write(9)
		name := w.files("changes/")[2]
		content := w.content(name)
		w.remove(name)
		spans, err := w.archive().Spans(t.Context())
		if len(spans) != 1 || !errors.As(err, new(*archive.GapError)) {
			t.Errorf("without a journal: %v, %v", spans, err)
		}
		w.replace(name, content)
		w.replace("sett-c1-19990101T000000Z.backup", nil)
		w.replace("sett-c1-20000101T000020Z.backup", nil)
		spans, err = w.archive().Spans(t.Context())
		if len(spans) != 1 || spans[0].To.Revision != 10 || err == nil {
			t.Errorf("with two empty full backups: %v, %v", spans, err)
		}
		w.restores(times[3])
	})
}
