package watch

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

func ofPrefixes(first string, more ...string) (q kv.Watch) {
	q.SetPrefixes(first, more...)
	return q
}

func TestWriteOutsideOfAllWatchesChecksFewAndWakesNone(t *testing.T) {
	t.Parallel()
	const watches = 3000
	for name, query := range map[string]func(own string) kv.Watch{
		"two prefixes":      func(own string) kv.Watch { return ofPrefixes(own, "users/") },
		"adjacent prefixes": func(own string) kv.Watch { return ofPrefixes(own+"a", own+"b") },
		"two patterns":      func(own string) kv.Watch { return kv.Watch{Match: kv.Match(own+"*", "users/*")} },
		"whole keys":        func(own string) kv.Watch { return kv.Watch{Match: kv.Match(own, "orders/")} },
		"range":             func(own string) kv.Watch { return kv.Watch{Range: kv.Range{Start: own, End: "d"}} },
	} {
		s := newStore(t)
		for i := range watches {
			s.watch(t, query(fmt.Sprint("config/", i, "/")))
		}
		s.mu.Lock()
		if checked := s.matchLocked("orders/1", "orders/1", 2); checked > 100 || len(s.idle) != watches {
			t.Errorf("%s: %d spans were checked, and %d watchers stay idle", name, checked, len(s.idle))
		}
		s.unlock()
	}
}

func TestBigRevisionIsReadOnlyByTheWatchersOfItsKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t)
		outside, inside := s.watch(t, ofPrefixes("a", "z")), s.watch(t, ofPrefixes("a", "n"))
		s.put("a")
		s.keys = append(s.keys, "n")
		s.Add(BigRevision(3, "m", "n"))
		idle := s.watch(t, kv.Watch{Range: kv.PrefixRange("n")})
		s.put("z")
		if b, err := outside.Next(t.Context()); err != nil || len(b.Events) != 2 || s.reads > 0 {
			t.Errorf("outside: %+v after %d reads: %v", b, s.reads, err)
		}
		for i, w := range []*Watcher{inside, inside, idle} {
			if b, err := w.Next(t.Context()); err != nil || len(b.Events) != 1 || b.Events[0].Item.Key != "ann"[i:i+1] {
				t.Errorf("batch %d: %+v, %v", i, b, err)
			}
		}
	})
}

// Watchers come and go, and some read late.
func TestRandomWatchesReceiveTheKeysThatTheySelect(t *testing.T) {
	random := rand.New(rand.NewPCG(long.Seed(t), 0))
	word := func(letters string) (s string) {
		for range 1 + random.IntN(4) {
			s += letters[random.IntN(len(letters)):][:1]
		}
		return s
	}
	const letters = "abc\xff"
	query := func() kv.Watch {
		q := ofPrefixes(word(letters), word(letters), word(letters))
		if keys := (kv.Range{Start: word(letters), End: word(letters)}); !keys.Empty() {
			q = kv.Watch{Range: keys}
		}
		if random.IntN(2) == 0 {
			q.Match = kv.Match(word(letters+"**"), word(letters+"**"))
		}
		return q
	}
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t)
		var watchers [40]*Watcher
		var due [len(watchers)][]string
		for range 5000 {
			i, key := random.IntN(len(watchers)), word(letters)
			if watchers[i] == nil {
				watchers[i] = s.watch(t, query())
			}
			for k, w := range watchers {
				if w != nil && w.watch.Selects(key) {
					due[k] = append(due[k], key)
				}
			}
			s.put(key)
			synctest.Wait()
			var got []string
			for !watchers[i].DozeAtMost(func() {}, 0) {
				b, err := watchers[i].Next(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				for _, e := range b.Events {
					got = append(got, e.Item.Key)
				}
			}
			if !slices.Equal(got, due[i]) {
				t.Fatalf("%q, %q: got %q, want %q", watchers[i].watch.Ranges(), watchers[i].watch.Match.Texts(), got, due[i])
			}
			due[i] = nil
			if random.IntN(5) == 0 {
				watchers[i].Close()
				watchers[i] = nil
			}
		}
	})
}
