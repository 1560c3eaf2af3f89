package settsource_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"testing"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/testing/check"
	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
)

func TestOnlyOneStandbyReplacesTheSource(t *testing.T) {
	a, b := startTwo(t)
	c := start(t)
	a.close()
	a.put("k", "v")
	var down atomic.Bool
	b.follow(a, a.breakable(&down))
	c.follow(a, a.breakable(&down))
	await(t, func() error {
		if len(b.record().Siblings) != 2 || len(c.record().Siblings) != 2 {
			return errors.New("the standbys don't know each other")
		}
		return nil
	})
	down.Store(true)
	b.steps(kv.SwitchForce)
	wantErr(t, "the second force", c.step(kv.SwitchForce), kv.ErrConflict)
	b.awaitProblem("")
	if b.source(way(b.url)).TakesWrites(t.Context(), pair.Probe{ID: c.id}) {
		t.Error("another cluster at a sibling's address counts as that sibling")
	}

	c.steps(kv.SwitchForget, kv.SwitchForce)
	b.awaitProblem(pair.SiblingWrites.Advice())
	c.put("k", "not fenced")
	check.Must(t, c.node.Shutdown(t.Context()))
	b.awaitProblem("")
}

func TestLaterStandbyKnowsOneThatIsCutOff(t *testing.T) {
	a, b := startTwo(t)
	c := start(t)
	a.put("k", "v")
	var cut, down atomic.Bool
	b.follow(a, a.breakable(&cut))
	cut.Store(true)
	c.follow(a, a.breakable(&down))
	if got := a.record().Standbys; len(got) != 2 {
		t.Errorf("the source has stored the standbys %v, want both", got)
	}
	down.Store(true)
	c.steps(kv.SwitchForce)
	if problem := must(c.Standby(t.Context()))(t).Problem; problem != "" {
		t.Errorf("the only writer has the problem %q", problem)
	}
	b.steps(kv.SwitchForce)
	c.awaitProblem(pair.SiblingWrites.Advice())
}

func TestForcedStandbyOfAnOlderSourceIsUnconfirmed(t *testing.T) {
	a, b := startTwo(t)
	a.put("k", "v")
	var down atomic.Bool
	b.follow(a, a.proxy(func(w http.ResponseWriter, r *http.Request) bool {
		r.Header.Del(pair.SiblingHeader) // version 0.2.0 ignores it
		if down.Load() {
			w.WriteHeader(http.StatusBadGateway)
		}
		return !down.Load()
	}, nil))
	down.Store(true)
	b.steps(kv.SwitchForce)
	b.awaitProblem(pair.Unconfirmed.Advice())
	wantErr(t, "the check for the source's return", b.CheckOldSource(t.Context()), nil)
	b.steps(kv.SwitchConfirm)
	b.awaitProblem("")
	down.Store(false)
	b.awaitProblem("has returned and is fenced")
}

func TestSiblingWithAnotherAuthorityGetsNoToken(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			t.Error("an unverified server has got the token")
		}
		w.Header().Set(pair.ExpectHeader, "west")
	}))
	defer server.Close()
	if !(&site{t: t}).source(way(server.URL)).TakesWrites(t.Context(), pair.Probe{ID: "west"}) {
		t.Error("the sibling was not seen")
	}
}

// startStandbyToClone returns a standby and its data directory. Its source is lost while down is set.
func startStandbyToClone(t *testing.T, down *atomic.Bool) (west *site, dir string) {
	long.Test(t)
	t.Parallel()
	dir = t.TempDir()
	east := start(t)
	west = start(t, func(c *config.Config, _ *node.Options) { c.DataDir = dir })
	east.put("k", "v")
	west.follow(east, east.breakable(down))
	return west, dir
}

// cloned stops s, and starts two nodes at new addresses on copies of its data directory dir.
func (s *site) cloned(dir string) (clones [2]*site) {
	check.Must(s.t, s.node.Shutdown(s.t.Context()))
	for i := range clones {
		clones[i] = start(s.t, func(c *config.Config, _ *node.Options) {
			check.Must(s.t, os.CopyFS(c.DataDir, os.DirFS(dir)))
		})
	}
	return clones
}

func TestOnlyOneCopyOfAStandbyReplacesTheSource(t *testing.T) {
	var down atomic.Bool
	west, dir := startStandbyToClone(t, &down)
	clones := west.cloned(dir)
	b, c := clones[0], clones[1]
	await(t, func() error {
		for _, s := range clones {
			if all := s.record().Siblings; len(all) != 1 || len(all[0].Endpoints) != 3 {
				return fmt.Errorf("a copy knows only %v", all)
			}
		}
		return nil
	})
	down.Store(true)
	b.steps(kv.SwitchForce)
	wantErr(t, "the second force", c.step(kv.SwitchForce), kv.ErrConflict)
	b.awaitProblem("")
	self := pair.Sibling{ID: b.id, Endpoints: []string{b.url}}
	if b.source(way(b.proxy(nil, nil))).TakesWrites(t.Context(), self.ProbeFor(b.id)) {
		t.Error("at another address, the writer takes itself for a copy")
	}

	c.steps(kv.SwitchForget, kv.SwitchForce)
	b.awaitProblem(pair.SiblingWrites.Advice())
}

func TestCopiesThatTheSourceNeverSawAreUnconfirmed(t *testing.T) {
	var down atomic.Bool
	west, dir := startStandbyToClone(t, &down)
	down.Store(true)
	for _, s := range west.cloned(dir) {
		s.steps(kv.SwitchForce)
		s.awaitProblem(pair.Unconfirmed.Advice())
	}
}

func TestSourceReportsAWriterInThePlaceOfItsStandby(t *testing.T) {
	east, west := startTwo(t)
	east.put("k", "v")
	west.follow(east, east.url)
	self := pair.Sibling{ID: east.id}
	if east.source(way(east.url)).TakesWrites(t.Context(), self.ProbeForOthers()) {
		t.Error("the source takes itself for another cluster")
	}
	check.Must(t, west.node.Shutdown(t.Context()))
	restored := start(t, func(c *config.Config, _ *node.Options) { c.HTTPAddr = west.node.HTTPAddr() })
	restored.put("k", "stale")
	north := start(t)
	north.follow(east, east.url) // east looks at once, because its record changes
	east.awaitProblem(pair.StandbyWrites.Advice())
	east.steps(kv.SwitchForget)
	east.awaitProblem("")
	if left := east.record().Standbys; len(left) != 1 || left[0].ID != north.id {
		t.Errorf("the source has kept the standbys %v, want only the one that follows", left)
	}
}
