package gate

import (
	"context"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

func all(string) bool { return true }

// measure returns the figures of nodes that see the uses of load within two seconds.
func measure(t *testing.T, q kv.TopQuery, visible func(string) bool, load func(nodes []TopRecorder)) (top kv.Top) {
	synctest.Test(t, func(t *testing.T) {
		nodes := make([]TopRecorder, 2)
		ask := func(_ context.Context, depth int) ([]kv.Top, bool) {
			return []kv.Top{nodes[0].Report(depth), nodes[1].Report(depth), {Missing: []string{"n3"}}}, false
		}
		ask(t.Context(), 1)
		load(nodes)
		wait.For(t.Context(), 2*time.Second)
		var err error
		if top, err = CollectTop(t.Context(), ask, q, visible); err != nil {
			t.Fatal(err)
		}
	})
	return top
}

func TestRatesOfNodesAddUp(t *testing.T) {
	t.Parallel()
	load := func(nodes []TopRecorder) {
		for i := range 8 {
			nodes[i%2].Add(TopUse{Client: "web", Key: "shop/cart/1", Scope: OneKey, Reads: 1, Bytes: 10})
		}
		nodes[0].Add(TopUse{Client: "job", Key: "shop/logo", Scope: OneKey, Writes: 1, Bytes: 1000})
		nodes[1].Add(TopUse{Client: "job", Key: "/registry/pods/ns/", Scope: KeyRange, Reads: 2, Bytes: 100})
		nodes[1].Add(TopUse{Client: "job", Writes: 1})
	}
	cart, logo := kv.TopRow{Name: "shop/cart/1", Reads: 4, Bytes: 40}, kv.TopRow{Name: "shop/logo", Writes: .5, Bytes: 500}
	web, job := kv.TopRow{Name: "web", Reads: 4, Bytes: 40}, kv.TopRow{Name: "job", Reads: 1, Writes: 1, Bytes: 550}
	want := kv.Top{
		Seconds: 2, Total: kv.TopRow{Reads: 5, Writes: 1, Bytes: 590}, Missing: []string{"n3"}, Keys: []kv.TopRow{cart, logo}, Clients: []kv.TopRow{web, job},
		Prefixes: []kv.TopRow{{Name: "shop/cart/", Reads: 4, Bytes: 40}, {Name: "/registry/pods/", Reads: 1, Bytes: 50}, {Name: "shop/", Writes: .5, Bytes: 500}},
	}
	if got := measure(t, kv.TopQuery{Depth: 2, Limit: 10}, all, load); !reflect.DeepEqual(got, want) {
		t.Errorf("by requests:\n got %+v\nwant %+v", got, want)
	}
	want.Keys, want.Clients, want.Prefixes = []kv.TopRow{cart}, []kv.TopRow{job}, []kv.TopRow{{Name: "shop/", Reads: 4, Writes: .5, Bytes: 540}}
	noLogo := func(name string) bool { return name != logo.Name }
	if got := measure(t, kv.TopQuery{Depth: 1, Limit: 1, ByBytes: true}, noLogo, load); !reflect.DeepEqual(got, want) {
		t.Errorf("by bytes, without a key:\n got %+v\nwant %+v", got, want)
	}
}

// The tolerance is more than eight standard deviations of the samples.
func TestBusyKeysStandOutAmongAMillion(t *testing.T) {
	t.Parallel()
	const uses = 1_000_000
	load := func(nodes []TopRecorder) {
		r, long := &nodes[0], strings.Repeat("k", 1000)
		for i := range uses {
			u := TopUse{Client: "c", Key: strconv.Itoa(i) + "/", Scope: OneKey, Reads: 1, Bytes: 10}
			switch {
			case i == uses/2:
				u.Key, u.Bytes = "big", 100<<20
			case i%5 == 0:
				u.Key = long
			}
			r.Add(u)
		}
		if c := r.current; len(c.keys.rows) > maxRows || len(c.prefixes[0].rows) > maxRows || c.samples > uses/20 {
			t.Errorf("%d keys, %d prefixes and %d samples", len(c.keys.rows), len(c.prefixes[0].rows), c.samples)
		}
	}
	got := measure(t, kv.TopQuery{Depth: 1, Limit: 1}, all, load)
	if k := got.Keys[0]; len(k.Name) != maxNameBytes || math.Abs(k.Reads*2/(uses/5)-1) > .25 || math.Abs(got.Total.Reads*2/uses-1) > .12 {
		t.Errorf("a key with a fifth of %d reads in two seconds: %.0f/s of %.0f/s, and a name of %d bytes", uses, k.Reads, got.Total.Reads, len(k.Name))
	}
	if k := measure(t, kv.TopQuery{Depth: 1, Limit: 1, ByBytes: true}, all, load).Keys[0]; k != (kv.TopRow{Name: "big", Reads: .5, Bytes: 50 << 20}) {
		t.Errorf("one big read: %+v", k)
	}
}

func TestRecorderCountsOnlyWhileItIsAsked(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var r TopRecorder
		for range 2 {
			if r.Add(TopUse{Client: "early", Reads: 1}); r.On() || r.current != nil || r.last != nil {
				t.Fatal("it counts although nobody has asked")
			}
			time.AfterFunc(window/2, func() { r.Add(TopUse{Client: "c", Reads: 1}) })
			top, err := CollectTop(t.Context(), r.Alone, kv.TopQuery{Depth: 1, Limit: 5}, all)
			if err != nil || !reflect.DeepEqual(top.Clients, []kv.TopRow{{Name: "c", Reads: 1}}) {
				t.Fatalf("the first question: %+v, %v", top, err)
			}
			wait.For(t.Context(), idleAfter+time.Second)
			synctest.Wait()
		}
	})
}

// BenchmarkAdd counts 20 000 keys in windows of 200 000 uses.
func BenchmarkAdd(b *testing.B) {
	var r TopRecorder
	keys := make([]string, 20_000)
	for i := range keys {
		keys[i] = fmt.Sprintf("app/users/%d/profile", i)
	}
	for i := 0; b.Loop(); i++ {
		if i%200_000 == 0 {
			r.stop()
			r.Report(1)
		}
		r.Add(TopUse{Client: "c", Key: keys[i%len(keys)], Scope: OneKey, Reads: 1, Bytes: 256})
	}
}

// Alone is the AskTop of a node without a cluster.
func (r *TopRecorder) Alone(_ context.Context, depth int) (reports []kv.Top, early bool) {
	report := r.Report(depth)
	return []kv.Top{report}, report.Seconds == 0
}
