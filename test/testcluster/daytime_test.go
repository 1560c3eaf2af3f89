package testcluster

import (
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore/source"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/wire"
)

// timed drives a node in the tests of the time of day.
type timed struct {
	*Node
	t *testing.T
}

func (n timed) get(path string, status int) Response {
	n.t.Helper()
	return n.cluster.must(n.Node, Request{Method: http.MethodGet, Path: path}, status)
}

func (n timed) changes(query string) []wire.RevisionSummary {
	n.t.Helper()
	var page wire.Changes
	must(n.t, wire.Unmarshal(n.get("/v1/changes?"+query, http.StatusOK).Body, &page))
	return page.Revisions
}

// write creates a key with a TTL of half an hour, and returns its revision.
func (n timed) write(key string) wire.RevisionSummary {
	n.t.Helper()
	n.cluster.must(n.Node, Request{Method: http.MethodPut, Path: "/v1/kv/" + key + "?ttl=30m"}, http.StatusCreated)
	return n.changes("limit=1")[0]
}

// wantNear checks that a time is d from now, within a margin that no slow machine exceeds.
func (n timed) wantNear(what string, got time.Time, d time.Duration) {
	n.t.Helper()
	if (time.Until(got) - d).Abs() > 10*time.Minute {
		n.t.Errorf("%s is in %v, want %v", what, time.Until(got), d)
	}
}

func (n timed) wantTTL(key string) {
	n.t.Helper()
	end, err := time.Parse(time.RFC3339, n.get("/v1/kv/"+key, http.StatusOK).Header.Get("Sett-Expires-At"))
	must(n.t, err)
	n.wantNear("the expiry of "+key, end, 30*time.Minute)
}

// awaitClock waits until the time of day is d from the real time.
func (n timed) awaitClock(d time.Duration) {
	n.t.Helper()
	n.cluster.until(time.Minute, "the correction", func() bool {
		return (time.Until(clockOf(n.t, n.Node)) - d).Abs() < time.Minute
	})
}

func (n timed) restart() {
	must(n.t, n.Stop(), n.Start())
	n.cluster.AwaitReady(time.Minute)
}

// awaitSaved returns the chain of a time, once it ends with the revision rev.
func (n timed) awaitSaved(at time.Time, rev kv.Revision) (chain *source.Chain) {
	n.t.Helper()
	n.cluster.Await(time.Minute, "the backup", func() (err error) {
		chain, err = source.FindMoment(n.t.Context(), n.cfg.BackupTarget, source.Moment{At: at}, nil)
		if err == nil && (chain == nil || chain.Plan.End.Revision != rev) {
			err = fmt.Errorf("%v is not revision %d", at, rev)
		}
		return err
	})
	return chain
}

// awaitRestorable returns the time up to which the status promises a restore, once that includes rev.
func (n timed) awaitRestorable(rev kv.Revision) time.Time {
	n.t.Helper()
	var state kv.BackupState
	n.cluster.until(time.Minute, "the restorable revision", func() bool {
		state = n.Running().Replica().Status().Backup
		return state.RestorableRevision >= rev
	})
	return state.RestorableTime
}

func (n timed) restore(chain *source.Chain) {
	n.t.Helper()
	must(n.t, chain.Read(n.t.Context(), func(b kv.Backup) error {
		_, err := n.Running().Replica().Own().Restore(n.t.Context(), b.(kv.BackupFiles), false, nil, &request.Trace{})
		return err
	}))
}

func startTimed(t *testing.T, off time.Duration) timed {
	t.Helper()
	target := t.TempDir()
	return timed{StartWith(t, 1, seedOf(t), func(n *Node) {
		FastElections(n)
		n.SetClock(off)
		n.cfg.BackupTarget, n.cfg.BackupChangesInterval = target, 250*time.Millisecond
	}).Nodes[0], t}
}

func TestHistoryFollowsACorrectedClock(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for name, off := range map[string]time.Duration{"ahead": 2 * time.Hour, "behind": -2 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startTimed(t, off)
			n.awaitSaved(time.Time{}, n.write("full").Revision)
			wrong := n.write("wrong")
			n.awaitSaved(time.Time{}, wrong.Revision)
			file := n.get("/v1/snapshot", http.StatusOK).Body
			n.SetClock(0)
			n.awaitClock(0)
			right := n.write("right")
			n.restart()
			restarted := n.write("restarted")
			n.wantNear("the write after the correction", right.Time, 0)
			n.wantNear("the write after the restart", restarted.Time, 0)
			n.wantTTL("wrong")
			if got := n.changes("since=20m"); len(got) != 4 {
				t.Errorf("the last minutes have %+v", got)
			}
			for _, r := range []wire.RevisionSummary{restarted, right, wrong} {
				n.awaitSaved(r.Time, r.Revision)
				n.wantSelected(r)
				n.wantListedAtTarget(r)
			}
			n.wantNear("the restorable time", n.awaitRestorable(restarted.Revision), 0)
			if files, _ := filepath.Glob(n.cfg.BackupTarget + "/changes/*/*/*Z_" + name + "7*"); len(files) == 0 {
				t.Error("no journal has the skew in its name")
			}

			n.cluster.must(n.Node, Request{Method: http.MethodDelete, Path: "/v1/kv/wrong"}, http.StatusNoContent)
			undo := fmt.Sprint("/v1/undo?revision=", restarted.Revision+1)
			n.cluster.must(n.Node, Request{Method: http.MethodPost, Path: undo}, http.StatusOK)
			n.wantTTL("wrong")

			chain := n.awaitSaved(right.Time, right.Revision)
			for _, into := range []timed{startTimed(t, 0), n} {
				into.restore(chain)
				for _, key := range []string{"full", "wrong", "right"} {
					into.wantTTL(key)
				}
			}
			n.cluster.must(n.Node, Request{Method: http.MethodPut, Path: "/v1/snapshot", Body: string(file)}, http.StatusOK)
			n.wantTTL("wrong")
		})
	}
}

// wantSelected checks that the second and the minute of a revision select it, and no revision of another time.
func (n timed) wantSelected(r wire.RevisionSummary) {
	n.t.Helper()
	for _, layout := range []string{"2006-01-02T15:04:05", "2006-01-02T15:04"} {
		text, found := r.Time.Format(layout), false
		for _, got := range n.changes("since=" + text + "&until=" + text) {
			found = found || got.Revision == r.Revision
			if got.Time.Sub(r.Time).Abs() > time.Hour {
				n.t.Errorf("%s selects a change of %v", text, got.Time)
			}
		}
		if !found {
			n.t.Errorf("%s does not select revision %d of %v", text, r.Revision, r.Time)
		}
	}
}

func (n timed) wantListedAtTarget(r wire.RevisionSummary) {
	n.t.Helper()
	history, err := source.OpenHistory(n.t.Context(), n.cfg.BackupTarget, "", nil)
	must(n.t, err)
	var got kv.RevisionSummary
	q := kv.ChangesQuery{Selection: kv.Selection{Since: r.Time, Until: r.Time}, Limit: 1}
	must(n.t, history.Changes(n.t.Context(), q, func(page []kv.RevisionSummary) error {
		if len(page) > 0 {
			got = page[0]
		}
		return nil
	}))
	if got.Revision != r.Revision || !got.Time.Equal(r.Time) {
		n.t.Errorf("the target lists %+v, want %+v", got, r)
	}
}

func TestAmbiguousMomentShowsBothReadings(t *testing.T) {
	t.Parallel()
	n := startTimed(t, -2*time.Hour)
	first := n.write("a")
	n.awaitSaved(time.Time{}, first.Revision)
	between := time.Now()
	n.cluster.until(time.Minute, "a later second", func() bool { return time.Since(between) > time.Second })
	n.write("b")
	n.SetClock(0)
	n.awaitClock(0)
	n.awaitSaved(time.Time{}, n.write("c").Revision)

	refusal := n.get("/v1/revision?at="+between.UTC().Format(time.RFC3339Nano), http.StatusBadRequest)
	_, err := source.FindMoment(t.Context(), n.cfg.BackupTarget, source.Moment{At: between}, nil)
	choice := regexp.MustCompile(`(\S+) for revision (\d+)`)
	choices := choice.FindAllStringSubmatch(fmt.Sprintf("%s %v", refusal.Body, err), -1)
	if len(choices) != 4 {
		t.Fatalf("%s; at the target: %v", refusal.Body, err)
	}
	for _, c := range choices {
		got := string(n.get("/v1/revision?at="+url.QueryEscape(c[1]), http.StatusOK).Body)
		if !strings.Contains(got, `"revision":`+c[2]) {
			t.Errorf("%s: %s", c[0], got)
		}
	}
}

func TestTimeOfDayIsThatOfTheMajority(t *testing.T) {
	t.Parallel()
	c := Start(t, 3, seedOf(t))
	leader := timed{c.Leader(), t}
	leader.write("old")
	leader.SetClock(-5 * time.Hour)
	for _, n := range c.except(leader.Node) {
		n.SetClock(time.Hour)
	}
	leader.awaitClock(time.Hour)
	must(t, leader.Stop())
	next := timed{c.Leader(), t}
	next.wantNear("the first write after the election", next.write("new").Time, time.Hour)
	next.get("/v1/kv/old", http.StatusOK)
}

func TestRestartSetsTheTimeOfDayBeforeTheFirstWrite(t *testing.T) {
	t.Parallel()
	n := startTimed(t, 0)
	must(t, n.Stop())
	n.SetClock(time.Minute) // the node was down for a minute
	must(t, n.Start())
	n.cluster.AwaitReady(time.Minute)
	for _, c := range n.Running().FSM().Corrections() {
		if c.Stopped != 0 && c.Offset >= 500 {
			return
		}
	}
	t.Errorf("no correction takes back the slack of the restart: %v", n.Running().FSM().Corrections())
}
