package fsm

import (
	"maps"
	"reflect"
	"time"

	"github.com/settkv/sett/kv"
)

// modelCopy is a copy of some keys that a watch with Initial keeps. It reads a few batches at a time, so writes,
// compactions, restores and restarts happen at every stage of the watch.
type modelCopy struct {
	q       kv.Watch
	selects func(key string) bool
	f       *FSM // of w
	w       *Watcher
	keys    map[string]kv.Item
	rev     kv.Revision // 0 while the keys are incomplete
}

func (r *modelRun) newCopy() *modelCopy {
	patterns := [][]string{nil, nil, {"*/*"}, {"a*", "*1"}}[r.rng.IntN(4)]
	prefixes := [][]string{{""}, {"a"}, {"d/", "a/", "\xff", "d/y"}}[r.rng.IntN(3)]
	c := &modelCopy{selects: (&kv.Selection{Prefixes: prefixes, Patterns: patterns}).Matcher()}
	c.q = kv.Watch{Initial: true, Match: kv.Match(patterns...), Progress: time.Nanosecond}
	c.q.SetPrefixes(prefixes[0], prefixes[1:]...)
	return c
}

// followCopies lets each copy read a little, or until it is current.
func (r *modelRun) followCopies() {
	for len(r.copies) < 6 {
		r.copies = append(r.copies, r.newCopy())
	}
	for _, c := range r.copies {
		if c.f != r.m.FSM || r.rng.IntN(10) == 0 {
			r.resumeCopy(c)
		}
		for n := r.rng.IntN(4) * r.rng.IntN(6); n > 0 && c.rev < r.o.rev; n-- {
			r.stepCopy(c)
		}
	}
}

func (r *modelRun) resumeCopy(c *modelCopy) {
	if c.w != nil {
		c.w.Close()
	}
	c.q.From = c.rev + 1
	w, err := r.m.Watch(c.q)
	if err != nil {
		r.t.Fatalf("a copy at revision %d can't resume: %v", c.rev, err)
	}
	c.f, c.w = r.m.FSM, w
	r.t.Cleanup(c.f.hub.Close)
}

// stepCopy applies one batch, and compares a complete copy with the model.
func (r *modelRun) stepCopy(c *modelCopy) {
	b, err := c.w.Next(r.t.Context())
	if b.Reset {
		c.keys, c.rev = map[string]kv.Item{}, 0
	}
	if err != nil || b.Restored || b.Initial != (c.rev == 0) {
		r.t.Fatalf("a copy at revision %d gets %+v: %v", c.rev, b, err)
	}
	for _, e := range b.Events {
		if _, has := c.keys[e.Item.Key]; e.Revision <= c.rev || b.Initial && has {
			r.t.Fatalf("a copy at revision %d gets %q of revision %d again", c.rev, e.Item.Key, e.Revision)
		}
		delete(c.keys, e.Item.Key)
		if e.Type == kv.EventPut {
			c.keys[e.Item.Key] = e.Item
		}
	}
	if b.Initial && !b.Synced || b.Partial {
		return
	}
	c.rev = b.Revision
	want := maps.Clone(r.o.past[c.rev])
	maps.DeleteFunc(want, func(key string, _ kv.Item) bool { return !c.selects(key) })
	if !maps.EqualFunc(c.keys, want, func(a, b kv.Item) bool { return reflect.DeepEqual(a, b) }) {
		r.t.Fatalf("a copy at revision %d has %d keys, want %d, or they differ", c.rev, len(c.keys), len(want))
	}
}
