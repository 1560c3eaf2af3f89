package settsource_test

import (
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

// startTwo starts two empty clusters.
func startTwo(t *testing.T) (a, b *site) {
	long.Test(t)
	t.Parallel()
	return start(t), start(t)
}

func (s *site) follow(source *site, endpoint string) {
	s.t.Helper()
	must(s.Follow(s.t.Context(), *way(endpoint)))(s.t)
	s.awaitEqual(source)
}

func (s *site) step(step kv.SwitchStep) error {
	return errOf(s.Switch(s.t.Context(), kv.Switch{Step: step, Back: way(s.url)}))
}

func (s *site) steps(steps ...kv.SwitchStep) {
	s.t.Helper()
	for _, step := range steps {
		check.Must(s.t, s.step(step))
	}
}

// breakable returns the URL of a link to the site, which serves nothing while down is set.
func (s *site) breakable(down *atomic.Bool) string {
	return s.proxy(func(w http.ResponseWriter, _ *http.Request) bool {
		broken := down.Load()
		if broken {
			w.WriteHeader(http.StatusBadGateway)
		}
		return !broken
	}, nil)
}

// fill writes something of each kind under a name, and returns a lease.
func (s *site) fill(name string) kv.LeaseID {
	t, ctx := s.t, s.t.Context()
	lease := must(s.Grant(ctx, time.Hour, client.OnceOptions{}))(t).ID
	must(s.Grant(ctx, 2*time.Hour, client.OnceOptions{}))(t)
	ended := must(s.Grant(ctx, time.Hour, client.OnceOptions{}))(t).ID
	for key, o := range map[string]client.WriteOptions{
		"/typed\xff": {ContentType: "text/plain"}, "/ttl": {TTL: time.Hour}, "/leased": {Lease: lease},
		"/revoked": {Lease: ended}, "/deleted/1": {}, "/deleted/2": {}, "/expired": {TTL: 100 * time.Millisecond},
	} {
		must(s.Put(ctx, name+key, []byte(key), o))(t)
	}
	s.put("empty", "")
	s.put("zbig", strings.Repeat(name, 100_000))
	must(s.DeleteRange(ctx, kv.PrefixRange(name+"/deleted/"), client.DeleteRangeOptions{}))(t)
	undone := kv.Selection{From: s.put("empty", "undone"), Prefixes: []string{"empty"}}
	must(s.Undo(ctx, kv.Undo{Selection: undone}, nil))(t)
	settings := s.node.FSM().Info().Settings
	settings.HistoryRetention += time.Hour
	check.Must(t, s.Revoke(ctx, ended, client.OnceOptions{}), s.SetSettings(ctx, settings),
		s.SetQuota(ctx, kv.DirectoryQuota{Directory: name + "/", Quota: kv.Quota{Keys: 50}}),
		s.PutToken(ctx, name, "reader", name, time.Now().Add(time.Hour)))
	await(t, func() error {
		if h := must(s.History(ctx, name+"/expired", client.HistoryOptions{}))(t); len(h.Changes) < 2 {
			return errors.New("the key has not expired")
		}
		return nil
	})
	return lease
}

func TestThereAndBackKeepsEverything(t *testing.T) {
	a, b := startTwo(t)
	ctx := t.Context()
	a.close()
	lease := a.fill("n0")
	b.follow(a, a.url)
	var late []func()
	for turn := range 3 {
		from := a.put("turn", fmt.Sprint(turn))
		a.fill(fmt.Sprint("n", turn+1))
		check.Must(t, a.DeleteToken(ctx, fmt.Sprint("n", turn)))
		b.awaitEqual(a)
		q := kv.ChangesQuery{Selection: kv.Selection{From: from}, Limit: 100, Keys: 10}
		changes := func(s *site) kv.Changes {
			return must(s.node.Replica().Own().Changes(ctx, q, nil, &request.Trace{}))(t)
		}
		got, want := changes(b).Revisions, changes(a).Revisions
		for i := range min(len(got), len(want)) { // a standby shows no time that is ahead of its own clock
			if early := want[i].Time.Sub(got[i].Time); early > 0 && early < time.Minute {
				got[i].Time = want[i].Time
			}
		}
		if len(want) < 10 || !reflect.DeepEqual(got, want) {
			t.Errorf("the changes are\n%+v, want\n%+v", got, want)
		}
		must(b.node.Replica().Login(ctx, "127.0.0.1", "alice", "alice"))(t)

		b.steps(kv.SwitchCheck, kv.SwitchDrain)
		for _, send := range late {
			send()
		}
		a.rejectsWrites()
		b.rejectsWrites()
		r, s := b.record(), a.source(way(a.url))
		late = append(late, func() {
			if errOf(s.Fence(ctx, r.Fence)) == nil {
				t.Errorf("the fence of turn %d was raised again", turn)
			}
			s.Retire(ctx, r.Fence, r.Final)
			s.Unfence(ctx, r.Fence)
		})
		b.steps(kv.SwitchPromote)
		for _, send := range late {
			send()
		}
		a.rejectsWrites()
		must(b.Renew(ctx, lease))(t)
		a, b = b, a
	}
	if oldest := b.node.FSM().Info().Oldest; oldest != 1 {
		t.Errorf("the first source was copied at revision %d", oldest)
	}
}

func TestRetryAfterASwitchIsNotAppliedAgain(t *testing.T) {
	a, b := startTwo(t)
	ctx := t.Context()
	a.close()
	var counter request.KeyCounter
	first := map[string]kv.Revision{}
	incr := func(s *site, key string) kv.Revision {
		return must(s.Incr(ctx, "n", 1, client.WriteOptions{IdempotencyKey: key}))(t).Revision
	}
	replace := func(s *site, key string) (client.WriteResult, error) {
		return s.Put(ctx, key, nil, client.WriteOptions{IdempotencyKey: key, Previous: true})
	}
	first["before the copy"] = incr(a, "before the copy")
	for key, size := range map[string]int{"1": 200 << 10, "2": 200 << 10, "3": 200 << 10, "4": 200 << 10, "big": 1 << 19} {
		a.put(key, strings.Repeat("v", size))
		must(replace(a, key))(t)
	}
	b.follow(a, a.url)
	for turn := range 2 {
		var stale []role.Result
		check.Must(t, a.source(way(a.url)).Results(ctx, func(_ kv.Revision, some []role.Result) error {
			stale = append(stale, some...)
			return nil
		}))
		b.steps(kv.SwitchCheck)
		for _, key := range []string{fmt.Sprint("turn ", turn), counter.Next().String()} {
			first[key] = incr(a, key)
		}
		b.steps(kv.SwitchDrain)
		store, version := b.node.Replica().StandbyStore(), b.record().Version
		check.Must(t, store.AddResults(ctx, version, stale)) // as from a deposed follower
		wantErr(t, "a malformed result", store.AddResults(ctx, version, []role.Result{{1}}), kv.ErrInvalidArgument)
		b.steps(kv.SwitchPromote)
		final := b.node.FSM().Info().Revision
		for key, want := range first {
			if got := incr(b, key); got != want {
				t.Errorf("%s: revision %d, and at first %d", key, got, want)
			}
		}
		for _, key := range []string{"1", "2", "3", "4"} {
			if res := must(replace(b, key))(t); len(res.Previous.Value) != 200<<10 {
				t.Errorf("%s: the previous value has %d bytes", key, len(res.Previous.Value))
			}
		}
		wantErr(t, "a result that is too big", errOf(replace(b, "big")), kv.ErrOutcomeUnknown)
		if rev := b.node.FSM().Info().Revision; rev != final {
			t.Fatalf("the retries have made the revisions %d to %d", final+1, rev)
		}
		a, b = b, a
	}
}

func TestAbortGivesTheSourceBack(t *testing.T) {
	a, b := startTwo(t)
	b.follow(a, a.url)
	a.put("k", "before")
	b.steps(kv.SwitchCheck, kv.SwitchDrain)
	a.rejectsWrites()
	b.steps(kv.SwitchAbort)
	a.put("k", "after the abort")
	b.rejectsWrites()
	b.steps(kv.SwitchCheck, kv.SwitchDrain, kv.SwitchPromote)
	b.put("k", "after the switch")
}

func TestCheckNeedsAWayBack(t *testing.T) {
	a, b := startTwo(t)
	a.close()
	b.follow(a, a.url)
	stranger := way(b.url)
	stranger.Token = "hunter2"
	for want, back := range map[string]*kv.StandbySource{"valid token": stranger, "another cluster": way(a.url)} {
		text := fmt.Sprint(errOf(b.Switch(t.Context(), kv.Switch{Step: kv.SwitchCheck, Back: back})))
		if !strings.Contains(text, want) || strings.Contains(text, back.Token) {
			t.Errorf("%s, want %q", text, want)
		}
	}
	a.put("k", "v")
}

func TestForceNeedsALostSource(t *testing.T) {
	a, b := startTwo(t)
	var down atomic.Bool
	a.close()
	lease := a.fill("n")
	b.follow(a, a.breakable(&down))
	wantErr(t, "force beside a live source", b.step(kv.SwitchForce), kv.ErrConflict)
	down.Store(true)
	b.steps(kv.SwitchForce)
	if lost, next := a.put("k", "lost"), b.put("k", "v"); next <= lost {
		t.Errorf("revision %d follows the lost revision %d", next, lost)
	}
	wantErr(t, "a renewal", errOf(b.Renew(t.Context(), lease)), kv.ErrNotFound)
}

func TestStandbyIsClosedFromTheFirstKey(t *testing.T) {
	a, b := startTwo(t)
	c := start(t)
	neverOpen := func(s *site, rev kv.Revision) {
		check.Must(t, s.node.FSM().WaitRevision(t.Context(), rev))
		_, _, err := s.as("").Get(t.Context(), "secret", kv.ReadOptions{})
		wantErr(t, "a read without a token", err, &kv.Error{Code: kv.CodeUnauthenticated})
	}
	b.follow(a, a.url)
	a.put("public", "v")
	b.awaitEqual(a)
	check.Must(t, a.EnableAuth(t.Context(), adminToken))
	rev := a.put("secret", "v")
	neverOpen(b, rev)
	must(c.Follow(t.Context(), replacing(a.url)))(t)
	neverOpen(c, rev)
}

func TestPlantedDifferenceBlocksTheSwitch(t *testing.T) {
	a, b := startTwo(t)
	var down atomic.Bool
	rev := a.put("k", "v") + 1
	b.follow(a, a.proxy(func(w http.ResponseWriter, r *http.Request) bool {
		return !down.Load() || r.URL.Query().Get("part") != string(role.PartHead)
	}, nil))
	b.steps(kv.SwitchCheck)
	down.Store(true) // otherwise the follower could see that it is ahead
	it := kv.Item{Key: "planted", Value: []byte("v"), CreateRevision: rev, ModRevision: rev, Version: 1}
	it.ContentType = "a/b"
	planted := []role.Revision{{Number: rev, Changes: []kv.BackupEntry{{Item: it}}}}
	check.Must(t, b.node.Replica().StandbyStore().Replay(t.Context(), b.record().Version, planted))
	a.put("planted", "v")
	down.Store(false)
	await(t, func() error {
		if err := b.step(kv.SwitchCheck); !strings.Contains(fmt.Sprint(err), "planted") {
			return fmt.Errorf("the check does not name the key: %v", err)
		}
		return nil
	})
	wantErr(t, "the drain", b.step(kv.SwitchDrain), kv.ErrConflict)
	a.put("k", "still writable")
}

func TestRestoreAtTheSourceNeedsANewCopy(t *testing.T) {
	a, b := startTwo(t)
	ctx := t.Context()
	a.put("k", "v")
	b.follow(a, a.url)
	restored := a.restore()
	await(t, func() error {
		if status := must(b.Standby(ctx))(t); !strings.Contains(status.Problem, "a restore") {
			return fmt.Errorf("%+v", status)
		}
		return nil
	})
	again := way(a.url)
	again.Discard = true
	must(b.Follow(ctx, *again))(t)
	a.put("k", "after the restore")
	b.awaitEqual(a)
	must(a.Undo(ctx, kv.Undo{Selection: kv.Selection{From: restored}}, nil))(t)
	b.awaitEqual(a)
}

func TestExpiryStaysEqualWhenAClockIsCorrected(t *testing.T) {
	long.Test(t)
	t.Parallel()
	var ahead [2]atomic.Int64
	var sites [2]*site
	for i := range sites {
		sites[i] = start(t, func(_ *config.Config, o *node.Options) {
			o.WallClock = func() time.Time { return time.Now().Add(time.Duration(ahead[i].Load())) }
		})
	}
	a, b := sites[0], sites[1]
	put := func(key string) { must(a.Put(t.Context(), key, nil, client.WriteOptions{TTL: 24 * time.Hour}))(t) }
	put("copied")
	b.follow(a, a.url)
	for i, s := range sites {
		ahead[i].Store(int64(-time.Hour))
		await(t, func() error {
			if s.node.FSM().Corrections().Skew() == 0 {
				return errors.New("the clock is not corrected")
			}
			return nil
		})
		put(fmt.Sprint("during ", i))
		if s == b { // the clocks agree again
			await(t, func() error { return b.step(kv.SwitchCheck) })
		}
		put(fmt.Sprint("after ", i))
		b.awaitEqual(a)
	}
}
