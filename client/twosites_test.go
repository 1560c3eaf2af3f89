package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
)

// site serves reads of a missing key as a node of the given cluster.
func site(cluster string, phase kv.StandbyPhase, revision *atomic.Int32) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if revision.Load() == 0 {
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("Sett-Cluster", cluster)
		w.Header().Set("Sett-Standby", string(phase))
		w.Header().Set("Sett-Revision", fmt.Sprint(revision.Load()))
		refusal(kv.CodeNotFound, 404)(w, r)
	}
}

func TestReadsOfTwoSitesDoNotGoBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var east, west atomic.Int32
		east.Store(9)
		west.Store(8)
		c := inMemory(t, time.Minute, site("west", kv.StandbyFollowing, &west), site("east", kv.StandbyNone, &east))
		expect := func(when string, level kv.Consistency, want error, phase kv.StandbyPhase) {
			t.Helper()
			for range 3 {
				_, _, err := c.Get(t.Context(), "k", kv.ReadOptions{Consistency: level})
				if !errors.Is(err, want) || c.StandbyPhase() != phase && errors.Is(want, kv.ErrNotFound) {
					t.Fatalf("%s: %v in the phase %q", when, err, c.StandbyPhase())
				}
			}
		}
		expect("the first reads", kv.Linearizable, kv.ErrNotFound, kv.StandbyNone)
		expect("both respond", kv.Stale, kv.ErrNotFound, kv.StandbyNone)
		east.Store(0)
		expect("the standby is behind", kv.Linearizable, kv.ErrNotReady, kv.StandbyFollowing)
		expect("a stale read", kv.Stale, kv.ErrNotFound, kv.StandbyFollowing)
		west.Store(9)
		expect("the standby has all", kv.Linearizable, kv.ErrNotFound, kv.StandbyFollowing)
	})
}

func TestClientOfAStandbyReadsBesideASilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var up atomic.Int32
		up.Store(8)
		node := site("west", kv.StandbyFollowing, &up)
		silent := func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
		c := inMemory(t, time.Second, node, node, silent)
		for range 4 {
			_, _, err := c.Get(t.Context(), "k", kv.ReadOptions{})
			if !errors.Is(err, kv.ErrNotFound) {
				t.Fatal(err)
			}
		}
	})
}

// activeSite is a cluster that takes writes. It is down while its revision is 0.
type activeSite struct {
	id, oldSites     string
	revision, writes atomic.Int32
}

func newActiveSite(id string, revision int32) *activeSite {
	s := &activeSite{id: id}
	s.revision.Store(revision)
	return s
}

func (s *activeSite) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.revision.Load() == 0 {
		panic(http.ErrAbortHandler)
	}
	w.Header().Set("Sett-Cluster", s.id)
	w.Header().Set("Sett-Old-Sites", s.oldSites)
	w.Header().Set("Sett-Revision", fmt.Sprint(s.revision.Load()))
	switch only := r.Header.Get("Sett-Only-Cluster"); {
	case only != "" && only != s.id:
		refusal(kv.CodeNotReady, 503)(w, r)
	case r.Method == http.MethodGet:
		refusal(kv.CodeNotFound, 404)(w, r)
	default:
		s.writes.Add(1)
		w.Header().Set("Sett-Revision", fmt.Sprint(s.revision.Add(1)))
		respondWith(204, "")(w, r)
	}
}

// uses checks that the reads and writes of c go to s.
func (s *activeSite) uses(t *testing.T, c *client.Client) {
	t.Helper()
	for range 3 {
		before := s.writes.Load()
		_, err := c.Put(t.Context(), "k", nil, client.WriteOptions{})
		if err != nil || s.writes.Load() != before+1 {
			t.Fatalf("a write has not reached %s: %v", s.id, err)
		}
		_, got, err := c.Get(t.Context(), "k", kv.ReadOptions{})
		if !errors.Is(err, kv.ErrNotFound) || got != kv.Revision(s.revision.Load()) {
			t.Fatalf("a read at revision %d, which is not that of %s: %v", got, s.id, err)
		}
	}
}

// shuns checks that c neither writes to s nor reads from it.
func (s *activeSite) shuns(t *testing.T, c *client.Client) {
	t.Helper()
	before := s.writes.Load()
	_, write := c.Put(t.Context(), "k", nil, client.WriteOptions{})
	_, _, read := c.Get(t.Context(), "k", kv.ReadOptions{})
	_, renewal := c.Renew(t.Context(), 1)
	_, watch := c.Watch(t.Context(), kv.PrefixRange("k"), client.WatchOptions{Initial: true})
	for _, err := range []error{write, read, renewal, watch} {
		if err == nil || !strings.Contains(err.Error(), "restart this program") {
			t.Errorf("a call that only %s can serve: %v", s.id, err)
		}
	}
	if s.writes.Load() != before {
		t.Errorf("%s has got a write", s.id)
	}
}

// proxyTo passes requests on to the site that to points to.
func proxyTo(to *atomic.Pointer[activeSite]) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) { to.Load().ServeHTTP(w, r) }
}

func TestClientWaitsForItsSiteBesideAnOlderOne(t *testing.T) {
	for name, revision := range map[string]int32{"unfenced": 9, "emptied": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				east, west := newActiveSite("east", revision), newActiveSite("west", 1_000_000_009)
				c := inMemory(t, time.Minute, drained(west.ServeHTTP), drained(east.ServeHTTP))
				west.uses(t, c)
				last := west.revision.Swap(0)
				east.shuns(t, c)
				west.revision.Store(last)
				west.uses(t, c)

				west.revision.Store(0)
				east.revision.Store(2_000_000_009) // a forced switch back
				east.uses(t, c)
			})
		})
	}
}

func TestClientDoesNotFollowAProxyToAnOldSite(t *testing.T) {
	for _, usedEast := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			east, west := newActiveSite("east", 9), newActiveSite("west", 1_000_000_009)
			west.oldSites = "north east"
			var to atomic.Pointer[activeSite]
			c := inMemory(t, time.Minute, drained(proxyTo(&to)))
			if usedEast {
				to.Store(east)
				east.uses(t, c)
			}
			for range 2 {
				to.Store(west)
				west.uses(t, c)
				to.Store(east)
				east.shuns(t, c)
			}
		})
	}
}

func TestClientLeavesARunningSiteOnlyForItsSuccessor(t *testing.T) {
	for _, successor := range []bool{true, false} { // the other one may have restored a backup
		synctest.Test(t, func(t *testing.T) {
			east, west := newActiveSite("east", 9), newActiveSite("west", 1_000_000_009)
			want := east
			if successor {
				west.oldSites, want = "east", west
			}
			c := inMemory(t, time.Minute, drained(east.ServeHTTP), drained(west.ServeHTTP))
			for range 3 { // reads go to each endpoint in turn
				_, _, err := c.Get(t.Context(), "k", kv.ReadOptions{})
				if !errors.Is(err, kv.ErrNotFound) {
					t.Fatal(err)
				}
			}
			want.uses(t, c)
		})
	}
}

func TestWriteOutlastsAShortBreakBesideAStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		east, standby := newActiveSite("east", 9), drained(standbyIn(kv.StandbyFollowing))
		c := inMemory(t, time.Minute, drained(east.ServeHTTP), standby, standby, standby)
		east.uses(t, c)
		last := east.revision.Swap(0)
		time.AfterFunc(time.Second, func() { east.revision.Store(last) })
		_, err := c.Put(t.Context(), "k", nil, client.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
	})
}

func TestWriteFindsASlowSourceBehindItsStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		east := newActiveSite("east", 9)
		slow := func(w http.ResponseWriter, r *http.Request) {
			sleep.For(r.Context(), time.Second)
			east.ServeHTTP(w, r)
		}
		c := inMemory(t, time.Minute, drained(standbyIn(kv.StandbyFollowing)), drained(slow))
		_, err := c.Put(t.Context(), "k", nil, client.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
	})
}

func TestClientAcceptsANewClusterAtItsEndpoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, fresh := newActiveSite("old", 1_000_000_009), newActiveSite("fresh", 1)
		var kept, lost atomic.Pointer[activeSite]
		kept.Store(old)
		lost.Store(old)
		c := inMemory(t, time.Minute, drained(proxyTo(&kept)), drained(proxyTo(&kept)), drained(proxyTo(&lost)))
		old.uses(t, c)
		old.revision.Store(0)
		kept.Store(fresh)
		fresh.uses(t, c)
	})
}

func TestClientStaysWithItsClusterWhileAProxyLeadsToTwo(t *testing.T) {
	for _, revision := range []int32{1, 1_000_000_009} { // an emptied site, and a recovered node
		synctest.Test(t, func(t *testing.T) {
			own, other := newActiveSite("own", 9), newActiveSite("other", revision)
			var turn atomic.Int32
			c := inMemory(t, time.Minute, drained(func(w http.ResponseWriter, r *http.Request) {
				[]*activeSite{other, own, other, other}[turn.Add(1)%4].ServeHTTP(w, r)
			}))
			for range 10 {
				own.uses(t, c)
				_, _, err := c.Get(t.Context(), "k", kv.ReadOptions{Consistency: kv.Stale}) // the other one responds
				if !errors.Is(err, kv.ErrNotFound) {
					t.Fatal(err)
				}
				sleep.For(t.Context(), time.Minute)
			}
		})
	}
}

func TestRejectionOfTheTokenByAnotherSiteIsNotFinal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		west := newActiveSite("west", 9)
		east := func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Sett-Only-Cluster") != "" {
				w.Header().Set("Sett-Other-Cluster", "true")
			}
			refusal(kv.CodeUnauthenticated, 401)(w, r)
		}
		c := inMemory(t, time.Minute, drained(west.ServeHTTP), drained(east))
		west.uses(t, c)
		west.revision.Store(0)
		_, err := c.Renew(t.Context(), 1)
		if !errors.Is(err, kv.ErrNotReady) {
			t.Errorf("a renewal while its site is down: %v", err)
		}
	})
}

func TestLoadPassesAStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		standby := func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Sett-Standby", string(kv.StandbyFollowing))
			if r.Method == http.MethodGet {
				respondWith(200, "ok")(w, r)
			} else {
				refusal(kv.CodeStandby, 409)(w, r)
			}
		}
		c := inMemory(t, time.Minute, drained(standby), drained(respondWith(200, `{"applied":1}`)))
		res, err := c.Load(t.Context(), strings.NewReader(`{"key":"k","value":"v"}`))
		if err != nil || res.Applied != 1 {
			t.Errorf("%+v: %v", res, err)
		}
	})
}

func TestClientStaysThroughARollingRestartBesideARestoredSite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own, restored := newActiveSite("own", 9), newActiveSite("restored", 99)
		down := newActiveSite("own", 0)
		var nodes [2]atomic.Pointer[activeSite]
		nodes[0].Store(own)
		nodes[1].Store(own)
		c := inMemory(t, time.Minute, drained(proxyTo(&nodes[0])), drained(proxyTo(&nodes[1])), drained(restored.ServeHTTP))
		for i := range 4 {
			_, err := c.Put(t.Context(), "k", nil, client.WriteOptions{})
			if err != nil || restored.writes.Load() != 0 {
				t.Fatalf("write %d: %v; the restored site has %d", i, err, restored.writes.Load())
			}
			nodes[i%2].Store(down)
			nodes[(i+1)%2].Store(own)
			sleep.For(t.Context(), time.Second)
		}
	})
}

func TestClientSearchesAgainAfterARest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own, emptied := newActiveSite("own", 9), newActiveSite("emptied", 1)
		var wrong atomic.Int32 // so many requests go to the emptied site
		c := inMemory(t, time.Second, drained(func(w http.ResponseWriter, r *http.Request) {
			switch left := wrong.Add(-1); {
			case left == 1: // a member that hangs
				<-r.Context().Done()
			case left >= 0:
				emptied.ServeHTTP(w, r)
			default:
				own.ServeHTTP(w, r)
			}
		}))
		own.uses(t, c)
		wrong.Store(1000)
		_, err := c.Put(t.Context(), "k", nil, client.WriteOptions{})
		if !errors.Is(err, kv.ErrNotReady) {
			t.Fatal(err)
		}
		sleep.For(t.Context(), time.Minute)
		wrong.Store(3)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err = c.Put(ctx, "k", nil, client.WriteOptions{})
		if err != nil || emptied.writes.Load() != 0 {
			t.Fatalf("after the rest: %v; the emptied site has %d writes", err, emptied.writes.Load())
		}

		wrong.Store(1000) // a client with short timeouts moves too, in its second call
		_, err = c.Put(t.Context(), "k", nil, client.WriteOptions{})
		if !errors.Is(err, kv.ErrNotReady) {
			t.Fatal(err)
		}
		sleep.For(t.Context(), time.Minute)
		emptied.uses(t, c)
	})
}

func TestClientAsksItsOwnEndpointsAgainAfterABreak(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own, restored := newActiveSite("own", 9), newActiveSite("restored", 99)
		c := inMemory(t, 400*time.Millisecond, drained(own.ServeHTTP), drained(restored.ServeHTTP))
		own.uses(t, c)
		last := own.revision.Swap(0)
		_, err := c.Put(t.Context(), "k", nil, client.WriteOptions{})
		if err == nil {
			t.Fatal("a write has succeeded during the break")
		}
		own.revision.Store(last)
		sleep.For(t.Context(), 3*time.Second)
		own.uses(t, c)
	})
}

func TestDistantClientWithShortTimeoutsMovesToANewCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, fresh := newActiveSite("old", 9), newActiveSite("fresh", 1)
		var to atomic.Pointer[activeSite]
		to.Store(old)
		c := inMemory(t, 500*time.Millisecond, drained(func(w http.ResponseWriter, r *http.Request) {
			sleep.For(r.Context(), 100*time.Millisecond)
			proxyTo(&to)(w, r)
		}))
		old.uses(t, c)
		to.Store(fresh)
		for range 10 {
			_, _, _ = c.Get(t.Context(), "k", kv.ReadOptions{}) // the first ones fail
		}
		fresh.uses(t, c)
	})
}

// A standby has tokens, pins and a history of its own, so it would accept these calls.
func TestCallsThatAStandbyAcceptsGoToTheWriter(t *testing.T) {
	for name, call := range map[string]func(context.Context, *client.Client) error{
		"enable":  func(ctx context.Context, c *client.Client) error { return c.EnableAuth(ctx, "t") },
		"revoke":  func(ctx context.Context, c *client.Client) error { return c.DeleteToken(ctx, "t") },
		"unpin":   func(ctx context.Context, c *client.Client) error { return c.Unpin(ctx, "p", client.OnceOptions{}) },
		"tokens":  func(ctx context.Context, c *client.Client) error { return errOf(c.Tokens(ctx)) },
		"compact": func(ctx context.Context, c *client.Client) error { return errOf(c.Compact(ctx, 5)) },
		"undo":    func(ctx context.Context, c *client.Client) error { return errOf(c.Undo(ctx, kv.Undo{}, nil)) },
		"preview": func(ctx context.Context, c *client.Client) error {
			return errOf(c.Undo(ctx, kv.Undo{DryRun: true}, nil))
		},
		"observe": func(ctx context.Context, c *client.Client) (err error) {
			for _, err = range c.Observe(ctx, "e") {
			}
			return err
		},
		"past": func(ctx context.Context, c *client.Client) error {
			_, _, err := c.Get(ctx, "k", kv.ReadOptions{Revision: 5})
			return err
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var changed atomic.Bool
			serve := func(id string, phase kv.StandbyPhase, rest http.HandlerFunc) http.HandlerFunc {
				return func(w http.ResponseWriter, r *http.Request) {
					w.Header().Set("Sett-Cluster", id)
					w.Header().Set("Sett-Standby", string(phase))
					if id == "east" && name != "past" && name != "observe" {
						// It is far away, and a read of keys does not wait for that.
						sleep.For(r.Context(), 2*time.Second)
					}
					if strings.HasSuffix(r.URL.Path, "z") { // a probe
						respondWith(200, "ok")(w, r)
					} else {
						rest(w, r)
					}
				}
			}
			west := serve("west", kv.StandbyFollowing, func(w http.ResponseWriter, r *http.Request) {
				changed.CompareAndSwap(false, r.Method != http.MethodGet)
				refusal(kv.CodeCompacted, 410)(w, r)
			})
			c := inMemory(t, time.Minute, west, serve("east", kv.StandbyNone, refusal(kv.CodeConflict, 409)))
			if err := call(t.Context(), c); !errors.Is(err, kv.ErrConflict) || changed.Load() {
				t.Errorf("%s: %v; sent to the standby: %t", name, err, changed.Load())
			}
		})
	}
}

func TestStandbyTakesNoChangeForItsSilentSource(t *testing.T) {
	for status, wantChange := range map[string]bool{
		`{"endpoints": ["http://node1:80/"]}`:                       false,
		`{"endpoints": ["http://proxy"], "members": ["node1:80"]}`:  false,
		`{"endpoints": ["http://other:80"], "members": ["node1"]}`:  true,
		`{"endpoints": ["http://node0:80"], "members": ["http:/"]}`: true,
	} {
		synctest.Test(t, func(t *testing.T) {
			var changed atomic.Bool
			west := func(w http.ResponseWriter, r *http.Request) {
				changed.CompareAndSwap(false, r.Method != http.MethodGet)
				respondWith(200, status, "Sett-Cluster", "west", "Sett-Standby", string(kv.StandbyFollowing))(w, r)
			}
			c := inMemory(t, time.Minute, west, site("", "", new(atomic.Int32)))
			err := c.DeleteToken(t.Context(), "t")
			refused := err != nil && strings.Contains(err.Error(), "source at http://node1:80")
			if changed.Load() != wantChange || refused == wantChange {
				t.Errorf("%s: %v; sent to the standby: %t", status, err, changed.Load())
			}
			if _, err := c.Tokens(t.Context()); err != nil {
				t.Errorf("%s: a read: %v", status, err)
			}
		})
	}
}

func TestSwitchDoesNotBeginAtTheWriterBesideItsStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		east := respondWith(200, "{}", "Sett-Cluster", "east")
		west := respondWith(200, "{}", "Sett-Cluster", "west", "Sett-Standby", string(kv.StandbyFollowing))
		drain := kv.Switch{Step: kv.SwitchDrain}
		if _, err := inMemory(t, time.Minute, east, west).Switch(t.Context(), drain); !errors.Is(err, kv.ErrConflict) {
			t.Errorf("with both sites: %v", err)
		}
		if _, err := inMemory(t, time.Minute, east, east).Switch(t.Context(), drain); err != nil {
			t.Errorf("a repetition at one site: %v", err)
		}
	})
}
