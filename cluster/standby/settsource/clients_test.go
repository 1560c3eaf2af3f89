package settsource_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

// reply has the status of a response, and whether it ends its connection.
type reply struct {
	status int
	closes bool
}

// connect returns a plain client of HTTP that keeps its connection. It returns the zero reply after an error.
func (s *site) connect() func(method, path string) reply {
	c := &http.Client{Transport: &http.Transport{}, Timeout: patience}
	s.t.Cleanup(c.CloseIdleConnections)
	return func(method, path string) reply {
		res, err := c.Do(must(http.NewRequestWithContext(s.t.Context(), method, s.url+path, nil))(s.t))
		if err != nil {
			return reply{}
		}
		defer res.Body.Close()
		io.Copy(io.Discard, res.Body)
		return reply{res.StatusCode, res.Close}
	}
}

func TestStandbyEndsOnlyConnectionsThatWantTheSource(t *testing.T) {
	a, b := startTwo(t)
	a.put("k", "v")
	b.follow(a, a.url)
	atSource, atStandby := a.connect(), b.connect()
	if atSource("GET", "/v1/kv/k").closes || atStandby("GET", "/v1/kv/k?consistency=stale").closes {
		t.Error("a reader has lost its connection")
	}
	if got := atStandby("PUT", "/v1/kv/k"); got != (reply{http.StatusConflict, true}) {
		t.Errorf("a write at the standby: %+v", got)
	}
	b.steps(kv.SwitchCheck, kv.SwitchDrain, kv.SwitchPromote)
	if got := atSource("GET", "/v1/kv/k"); got != (reply{http.StatusConflict, true}) {
		t.Errorf("a read at the old source: %+v", got)
	}
}

func TestWaiterLearnsThatASwitchMayHaveKeptItsClaim(t *testing.T) {
	a, b := startTwo(t)
	b.follow(a, a.url)
	b.steps(kv.SwitchCheck)
	awaitClaims := func(s *site, want uint64) {
		await(t, func() error {
			if got := s.node.FSM().Info().Keys; got != want {
				return fmt.Errorf("%d claims, want %d", got, want)
			}
			return nil
		})
	}
	ask := func(timeout string) <-chan reply {
		lease := must(a.Grant(t.Context(), time.Hour, client.OnceOptions{}))(t).ID
		send, got := a.connect(), make(chan reply, 1)
		go func() { got <- send("POST", fmt.Sprintf("/v1/locks/l?lease=%s&timeout=%s", lease, timeout)) }()
		return got
	}
	<-ask("0")
	patient := ask("never")
	awaitClaims(a, 2)
	hasty := ask("2s")
	awaitClaims(a, 3)
	b.steps(kv.SwitchDrain)
	if got := <-hasty; got.status != http.StatusServiceUnavailable && a.node.FSM().Info().Keys == 3 {
		t.Errorf("a waiter that could not leave: %+v", got)
	}
	b.steps(kv.SwitchAbort)
	awaitClaims(a, 2)
	b.steps(kv.SwitchCheck, kv.SwitchDrain, kv.SwitchPromote)
	if got := <-patient; got.status != http.StatusServiceUnavailable {
		t.Errorf("a waiter at the old source: %+v", got)
	}
	awaitClaims(b, 2)
}

func TestCheckNeedsClocksThatAgree(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for _, ahead := range []time.Duration{-time.Minute, time.Second, time.Minute} {
		a := start(t)
		b := start(t, func(_ *config.Config, o *node.Options) {
			o.WallClock = func() time.Time { return time.Now().Add(ahead) }
		})
		b.follow(a, a.url)
		if err := b.step(kv.SwitchCheck); ahead == time.Second {
			check.Must(t, err)
		} else if !strings.Contains(fmt.Sprint(err), "correct the clocks") {
			t.Errorf("%v ahead: %v", ahead, err)
		}
	}
}

func TestOldResultsAreCopiedBeforeThePause(t *testing.T) {
	a, b := startTwo(t)
	var served atomic.Bool
	b.follow(a, a.proxy(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Query().Get("part") == string(role.PartResults) && wait.For(r.Context(), 2*time.Second) {
			served.Store(true)
		}
		return true
	}, nil))
	b.steps(kv.SwitchCheck)
	if !served.Load() {
		t.Error("the check has left all results to the drain")
	}
}

func TestStuckStandbyKeepsNoCompactedHistory(t *testing.T) {
	t.Parallel()
	a := start(t)
	s, stuck := a.source(way(a.url)), a.put("k", "1")
	earlier := a.node.FSM().Hold(stuck-1, time.Hour) // as of an earlier connection
	for range 5 {
		a.put("k", "2")
	}
	must(a.node.Replica().Own().Compact(t.Context(), a.put("k", "3"), &request.Trace{}))(t)
	must(revisions(t, s, stuck, stuck+1))(t)
	earlier()
	await(t, func() error {
		must(a.node.FSM().Trim(t.Context()))(t)
		if _, err := revisions(t, s, stuck, stuck+1); !errors.Is(err, role.ErrGap) {
			return fmt.Errorf("the history is still there: %v", err)
		}
		return nil
	})
}

func TestUserKeepsOnlyItsNewestToken(t *testing.T) {
	a, b := startTwo(t)
	a.close()
	b.follow(a, a.url)
	old := "none"
	for _, token := range []string{"first", "second"} {
		check.Must(t, a.RotateToken(t.Context(), "alice", token))
		b.steps(kv.SwitchCheck, kv.SwitchDrain, kv.SwitchPromote)
		must(b.as(token).WhoAmI(t.Context()))(t)
		wantErr(t, "the replaced token", errOf(b.as(old).WhoAmI(t.Context())), &kv.Error{Code: kv.CodeUnauthenticated})
		a, b = b, a
		old = token
	}
}

func TestPasswordEndsALoginOfTheOtherCluster(t *testing.T) {
	a, b := startTwo(t)
	ctx := t.Context()
	a.close()
	b.follow(a, a.url)
	login := must(b.node.Replica().Login(ctx, "", "alice", "alice"))(t)
	r := a.node.Replica()
	must(r.Session(ctx, login))(t)
	alice := kv.NewUser("alice", must(r.Own().HashPassword(ctx, "new"))(t)).WithPolicies("reader")
	check.Must(t, a.ChangeAccess(ctx, kv.AccessChange{SetToken: &alice}))
	wantErr(t, "the old login", errOf(r.Session(ctx, login)), &kv.Error{Code: kv.CodeUnauthenticated})
}

func TestOldSourceEndsAQueuedLockOfEtcd(t *testing.T) {
	long.Test(t)
	t.Parallel()
	a := start(t, func(c *config.Config, _ *node.Options) { c.EtcdAddr, c.EtcdAdvertise = "127.0.0.1:0", "127.0.0.1:0" })
	b, statuses := start(t), make(chan int, 2)
	b.follow(a, a.url)
	for range 2 {
		url, body := "http://"+a.node.EtcdAddr()+"/v3/lock/lock", strings.NewReader(`{"name":"bA=="}`)
		req := must(http.NewRequestWithContext(t.Context(), http.MethodPost, url, body))(t)
		go func() {
			status := 0
			if res, err := (&http.Client{Timeout: patience}).Do(req); err == nil {
				status = res.StatusCode
				res.Body.Close()
			}
			statuses <- status
		}()
	}
	holder := <-statuses
	await(t, func() error {
		if a.node.FSM().Info().Keys != 2 {
			return errors.New("nobody waits")
		}
		return nil
	})
	b.steps(kv.SwitchCheck, kv.SwitchDrain, kv.SwitchPromote)
	if waiter := <-statuses; holder != http.StatusOK || waiter != http.StatusServiceUnavailable {
		t.Errorf("the holder got %d, and the waiter %d", holder, waiter)
	}
}
