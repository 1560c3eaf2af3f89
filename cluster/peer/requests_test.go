package peer

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/faultnet"
	"github.com/settkv/sett/test/long"
)

// rig holds the client of a follower, f, on a network to which tests add servers.
type rig struct {
	net *faultnet.Network
	*Client
	port *testPort
}

func newRig(t *testing.T) *rig {
	t.Helper()
	g := &rig{net: faultnet.New(1)}
	g.port = newPort(t, g.net, "f", "A")
	g.Client = NewClient(g.port.Port)
	t.Cleanup(g.Close)
	return g
}

// serve starts a server that passes requests to h.
func (g *rig) serve(t *testing.T, id string, h Handler) Target {
	t.Helper()
	p := newPort(t, g.net, id, "A")
	served := make(chan struct{})
	go func() {
		p.ServeRequests(h)
		close(served)
	}()
	t.Cleanup(func() {
		_ = p.Close()
		<-served
	})
	return at(id)
}

func wantError(t *testing.T, err error, code kv.Code, outcome kv.Outcome) {
	t.Helper()
	var e *kv.Error
	if !errors.As(err, &e) || e.Code != code || e.Outcome != outcome {
		t.Fatalf("%v, want %s with outcome %q", err, code, outcome)
	}
}

// TestEachCallerGetsItsOwnResponse: many callers share one connection, and the responses come in any order.
func TestEachCallerGetsItsOwnResponse(t *testing.T) {
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	var most atomic.Int64
	var now atomic.Int64
	g := newRig(t)
	to := g.serve(t, "leader", func(_ context.Context, cmd []byte) (Answer, error) {
		for n := now.Add(1); n > most.Load(); {
			most.Store(n)
		}
		defer now.Add(-1)
		if cmd[0]%7 == 3 {
			return Answer{}, kv.NotApplied(kv.CodeConflict, "%x", cmd)
		}
		return Answer{Result: append([]byte("re "), cmd...), Work: request.Trace{Queue: 1, Replicate: time.Duration(cmd[0]), Apply: 3}}, nil
	})
	ctx := within(t, 30*time.Second)
	var wg sync.WaitGroup
	for i := range 32 {
		rng := rand.New(rand.NewPCG(seed, uint64(i)))
		wg.Go(func() {
			for range 200 {
				cmd := make([]byte, 1+rng.IntN(300))
				if rng.IntN(50) == 0 {
					cmd = make([]byte, maxSmallBytes-16)
				}
				for i := range cmd {
					cmd[i] = byte(rng.Uint32())
				}
				a, err := g.Do(ctx, Request{To: to, Body: cmd})
				if cmd[0]%7 == 3 {
					if e := kv.AsError(err); e.Code != kv.CodeConflict || e.Msg != fmt.Sprintf("%x", cmd) {
						t.Errorf("%v for %x", err, cmd)
					}
					continue
				}
				if err != nil || string(a.Result) != "re "+string(cmd) || a.Work.Replicate != time.Duration(cmd[0]) || a.Work.Queue != 1 || a.Work.Apply != 3 {
					t.Errorf("%d bytes: %d bytes, %+v: %v", len(cmd), len(a.Result), a.Work, err)
					return
				}
			}
		})
	}
	wg.Wait()
	if n := g.net.Connections("f", "leader"); n != 1 {
		t.Errorf("%d connections, want one", n)
	}
	t.Logf("at most %d at once", most.Load())
}

// TestErrorsReachTheCaller: all fields of an error that clients may see survive the encoding.
func TestErrorsReachTheCaller(t *testing.T) {
	want := &kv.Error{
		Code: kv.CodeOverloaded, Outcome: kv.OutcomeNotApplied, Msg: "so\n\x00", CurrentRevision: 7, OldestRevision: 1 << 60,
		RetryAfter: 1500 * time.Millisecond, Leader: "n2",
	}
	g := newRig(t)
	to := g.serve(t, "leader", func(context.Context, []byte) (Answer, error) { return Answer{}, want })
	_, err := g.Do(within(t, patience), Request{To: to, Body: []byte("x")})
	if got := kv.AsError(err); !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func echo(_ context.Context, cmd []byte) (Answer, error) { return Answer{Result: cmd}, nil }

// TestUnsentRequestIsNotApplied: if the request could not be sent, the error says that it was not applied.
func TestUnsentRequestIsNotApplied(t *testing.T) {
	g := newRig(t)
	ctx := within(t, patience)
	_, err := g.Do(ctx, Request{To: at("leader"), Body: []byte("x")})
	wantError(t, err, kv.CodeNoLeader, kv.OutcomeNotApplied)
	to := g.serve(t, "other", echo)
	_, err = g.Do(ctx, Request{To: Target{Server: "leader", Addr: to.Addr}, Body: []byte("x")})
	wantError(t, err, kv.CodeNoLeader, kv.OutcomeNotApplied)

	if a, err := g.Do(ctx, Request{To: g.serve(t, "leader", echo), Body: []byte("x")}); err != nil || string(a.Result) != "x" {
		t.Errorf("%q: %v", a.Result, err)
	}
}

// TestFailedDialAffectsNoLaterRequest repeats its steps, because the error and the next request race.
func TestFailedDialAffectsNoLaterRequest(t *testing.T) {
	g := newRig(t)
	for i := range 5000 {
		addr := fmt.Sprintf("absent%d:70", i)
		_, err := g.Do(t.Context(), Request{To: Target{Server: "leader", Addr: addr}, Body: []byte("x")})
		if err == nil || !strings.Contains(err.Error(), addr) {
			t.Fatalf("the request to %s ended with: %v", addr, err)
		}
	}
}

// TestLostResponse: if a stream breaks, the outcome of its requests in flight is unknown. The next request opens
// a new stream.
func TestLostResponse(t *testing.T) {
	arrived, release := make(chan struct{}), make(chan struct{})
	g := newRig(t)
	to := g.serve(t, "leader", func(_ context.Context, cmd []byte) (Answer, error) {
		if string(cmd) == "held" {
			close(arrived)
			<-release
		}
		return Answer{Result: cmd}, nil
	})
	defer close(release) // deferred, because the server waits for its handlers even after a failure
	ctx := within(t, patience)
	lost := make(chan error, 1)
	go func() {
		_, err := g.Do(ctx, Request{To: to, Body: []byte("held")})
		lost <- err
	}()
	<-arrived
	if _, err := g.Do(ctx, Request{To: to, Body: []byte("passes")}); err != nil {
		t.Fatalf("a waiting request blocks another one: %v", err)
	}
	g.net.Drop("f", "leader")
	wantError(t, <-lost, kv.CodeOutcomeUnknown, kv.OutcomeUnknown)
	if _, err := g.Do(ctx, Request{To: to, Body: []byte("again")}); err != nil {
		t.Fatalf("after the cut: %v", err)
	}
}

// TestRequestEndsWithItsContext: the leader's deadline is a little before the caller's, so the leader's response
// still arrives.
func TestRequestEndsWithItsContext(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ended := make(chan error, 1)
		g := newRig(t)
		to := g.serve(t, "leader", func(ctx context.Context, _ []byte) (Answer, error) {
			<-ctx.Done()
			ended <- ctx.Err()
			return Answer{}, kv.Unknown(ctx.Err(), "no time left")
		})
		_, err := g.Do(within(t, time.Second), Request{To: to, Body: []byte("x")})
		wantError(t, err, kv.CodeOutcomeUnknown, kv.OutcomeUnknown)
		if <-ended; kv.AsError(err).Msg != "no time left" {
			t.Fatalf("%v, want the leader's own error", err)
		}

		ctx, cancel := context.WithCancel(within(t, time.Minute))
		cancel()
		if _, err := g.Do(ctx, Request{To: to, Body: []byte("x")}); !errors.Is(err, kv.ErrNoLeader) && !errors.Is(err, kv.ErrOutcomeUnknown) {
			t.Errorf("%v", err)
		}
	})
}

// TestRequestsToDeposedLeaderEnd: when another server leads, streams to the old leader end, and with them the
// requests that wait for its responses.
func TestRequestsToDeposedLeaderEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		arrived, release := make(chan struct{}, 2), make(chan struct{})
		g := newRig(t)
		old := g.serve(t, "old", func(context.Context, []byte) (Answer, error) {
			arrived <- struct{}{}
			<-release
			return Answer{}, nil
		})
		defer close(release)
		lost := make(chan error, 2)
		ctx := within(t, time.Minute)
		ask := func() {
			go func() {
				_, err := g.Do(ctx, Request{To: old, Body: []byte("x")})
				lost <- err
			}()
			<-arrived
		}
		g.LeaderIs("old")
		ask()
		<-time.After(2 * deposedGrace)
		if len(lost) != 0 {
			t.Fatalf("the stream to the leader ended: %v", <-lost)
		}
		g.LeaderIs("new")
		wantError(t, <-lost, kv.CodeOutcomeUnknown, kv.OutcomeUnknown)

		// A request that still uses the old leader's address ends too.
		_, err := g.Do(ctx, Request{To: old, Body: []byte("x")})
		if ctx.Err() != nil {
			t.Fatalf("the request ended only with its context: %v", err)
		}
		wantError(t, err, kv.CodeOutcomeUnknown, kv.OutcomeUnknown)
	})
}

// TestFrozenLeaderIsGivenUp: requests that wait for a connection to a frozen leader fail soon after another
// server leads, so the caller can ask that one.
func TestFrozenLeaderIsGivenUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t)
		newPort(t, g.net, "old", "A") // it accepts connections and never responds
		g.LeaderIs("old")
		time.AfterFunc(10*time.Millisecond, func() { g.LeaderIs("new") })
		began := time.Now()
		_, err := g.Do(within(t, patience), Request{To: at("old"), Body: []byte("x")})
		wantError(t, err, kv.CodeNoLeader, kv.OutcomeNotApplied)
		if took := time.Since(began); took > handshakeTimeout/2 {
			t.Errorf("it took %v", took)
		}
	})
}

// TestLateRequestForTheOldLeader: requests to the old leader don't disturb those in flight to the new one.
func TestLateRequestForTheOldLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t)
		old := g.serve(t, "old", func(context.Context, []byte) (Answer, error) {
			return Answer{}, kv.NotApplied(kv.CodeNoLeader, "another node leads")
		})
		leader := g.serve(t, "new", func(context.Context, []byte) (Answer, error) {
			<-time.After(4 * deposedGrace) // a new leader is not ready at once
			return Answer{}, nil
		})
		g.LeaderIs("old")
		_, err := g.Do(t.Context(), Request{To: old, Body: []byte("x")})
		wantError(t, err, kv.CodeNoLeader, kv.OutcomeNotApplied)
		results := make(chan error, 20)
		for range cap(results) {
			go func() {
				_, err := g.Do(t.Context(), Request{To: leader, Body: []byte("w")})
				results <- err
			}()
		}
		synctest.Wait()
		g.LeaderIs("new")
		for range 3 {
			_, err = g.Do(t.Context(), Request{To: old, Body: []byte("late")})
			wantError(t, err, kv.CodeNoLeader, kv.OutcomeNotApplied)
			<-time.After(deposedGrace * 3 / 4)
		}
		for range cap(results) {
			if err := <-results; err != nil {
				t.Errorf("a write at the healthy new leader: %v", err)
			}
		}
	})
}

func TestIdleStreamsAreClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t)
		to := g.serve(t, "leader", func(_ context.Context, cmd []byte) (Answer, error) {
			<-time.After(time.Duration(len(cmd)) * idleAfter)
			return Answer{}, nil
		})
		propose := func(cmd string) {
			t.Helper()
			if _, err := g.Do(t.Context(), Request{To: to, Body: []byte(cmd)}); err != nil {
				t.Fatal(err)
			}
		}
		propose("long") // takes four times as long as an unused stream stays open
		if n := g.net.Connections("f", "leader"); n != 1 {
			t.Errorf("%d connections after a call, want one", n)
		}
		<-time.After(2*idleAfter + time.Second)
		synctest.Wait()
		if n := g.net.Connections("f", "leader"); n != 0 {
			t.Errorf("%d idle connections are still open", n)
		}
		propose("")
	})
}

// TestMalformedFrameEndsTheStream: the server closes a stream with a malformed frame, and allocates no memory
// for it.
func TestMalformedFrameEndsTheStream(t *testing.T) {
	g := newRig(t)
	to := g.serve(t, "leader", func(context.Context, []byte) (Answer, error) {
		t.Error("a malformed frame was handled")
		return Answer{}, nil
	})
	for name, frame := range map[string][]byte{
		"long":         binary.AppendUvarint(nil, 1<<40),
		"overflow":     []byte(strings.Repeat("\xff", 11)),
		"no number":    {0},
		"no budget":    {1, 7},
		"large budget": append([]byte{10, 7}, binary.AppendUvarint(nil, 1<<60)...),
	} {
		conn, err := g.port.Streams(Requests).Dial(t.Context(), to)
		if err != nil {
			t.Fatal(err)
		}
		_ = conn.SetDeadline(time.Now().Add(patience))
		_, _ = conn.Write(frame)
		if b, err := io.ReadAll(conn); err != nil || len(b) > 0 {
			t.Errorf("%s: responded %q, %v", name, b, err)
		}
	}
}

// TestClosedClientSendsNothing: requests after Close fail as not applied.
func TestClosedClientSendsNothing(t *testing.T) {
	g := newRig(t)
	to := g.serve(t, "leader", echo)
	ctx := within(t, patience)
	if _, err := g.Do(ctx, Request{To: to, Body: nil}); err != nil {
		t.Fatal(err)
	}
	g.Close()
	_, err := g.Do(ctx, Request{To: to, Body: nil})
	wantError(t, err, kv.CodeNoLeader, kv.OutcomeNotApplied)
}

// TestBigRequestsHaveTheirOwnStream checks that big requests and responses arrive complete, and don't share a
// connection with small ones.
func TestBigRequestsHaveTheirOwnStream(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		held, release := make(chan struct{}), make(chan struct{})
		g := newRig(t)
		to := g.serve(t, "leader", func(_ context.Context, body []byte) (Answer, error) {
			if len(body) > maxSmallBytes && body[0] == 'h' {
				close(held)
				<-release
			}
			return Answer{Result: body}, nil
		})
		ctx := within(t, patience)
		if a, err := g.Do(ctx, Request{To: to, Body: []byte("small")}); err != nil || string(a.Result) != "small" {
			t.Fatalf("%q: %v", a.Result, err)
		}
		big := make([]byte, 40<<20)
		for i := range big {
			big[i] = byte(i >> 10)
		}
		big[0] = 'h'
		responded := make(chan error, 1)
		go func() {
			a, err := g.Do(ctx, Request{To: to, Body: big})
			if err == nil && !bytes.Equal(a.Result, big) {
				err = errors.New("the response is another")
			}
			responded <- err
		}()
		<-held
		if n := g.net.Connections("f", "leader"); n != 2 {
			t.Errorf("%d connections, want one for small requests and one for big ones", n)
		}
		_, err := g.Do(ctx, Request{To: to, Body: big[1:]})
		wantError(t, err, kv.CodeOverloaded, kv.OutcomeNotApplied)
		a, err := g.Do(ctx, Request{To: to, Body: []byte("x"), AnswerBytes: math.MaxInt64})
		if err != nil || string(a.Result) != "x" {
			t.Errorf("after a rejection: %q: %v", a.Result, err)
		}
		close(release)
		if err := <-responded; err != nil {
			t.Error(err)
		}
	})
}

// TestBigRequestsEndInTime: a big request ends with its context even if the server reads nothing.
func TestBigRequestsEndInTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t)
		acceptAll(newPort(t, g.net, "leader", "A").Streams(Requests))
		body := make([]byte, 8<<20)
		began := time.Now()
		_, err := g.Do(within(t, 300*time.Millisecond), Request{To: at("leader"), Body: body})
		wantError(t, err, kv.CodeOutcomeUnknown, kv.OutcomeUnknown)
		if took := time.Since(began); took > writeTimeout/2 {
			t.Errorf("it took %v", took)
		}
	})
}

// TestSlowConnectionHoldsFewRequests: requests that have ended still wait for a slow connection. Clients that try again
// and again must not fill the memory with them.
func TestSlowConnectionHoldsFewRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t)
		acceptAll(newPort(t, g.net, "leader", "A").Streams(Requests))
		body := make([]byte, 8<<20)
		for range 60 {
			_, err := g.Do(within(t, 100*time.Millisecond), Request{To: at("leader"), Body: body})
			if kv.AsError(err).Code == kv.CodeNoLeader {
				wantError(t, err, kv.CodeNoLeader, kv.OutcomeNotApplied)
				return
			}
			wantError(t, err, kv.CodeOutcomeUnknown, kv.OutcomeUnknown)
		}
		t.Error("60 requests of 8 MiB wait for the connection")
	})
}

// TestSlowConnectionHoldsFewResponses: the responses to requests that have ended still wait for a slow connection. A leader
// executes no more requests then.
func TestSlowConnectionHoldsFewResponses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t)
		response := Answer{Result: make([]byte, 8<<20)}
		var executed atomic.Int64
		to := g.serve(t, "leader", func(context.Context, []byte) (Answer, error) {
			executed.Add(1)
			return response, nil
		})
		conn, err := g.port.Streams(Requests).Dial(t.Context(), to)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		for id := range uint64(60) {
			before := executed.Load()
			if _, err := conn.Write(appendRequest(nil, id, time.Second, []byte("x"))); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			if executed.Load() == before {
				return // the leader has refused the request
			}
		}
		t.Errorf("%d responses of 8 MiB wait for the connection", executed.Load())
	})
}

// TestClosedPortEndsRequests: closing a port cancels the requests in progress, so they don't delay the
// shutdown.
func TestClosedPortEndsRequests(t *testing.T) {
	g := newRig(t)
	p := newPort(t, g.net, "leader", "A")
	arrived, served := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(served)
		p.ServeRequests(func(ctx context.Context, _ []byte) (Answer, error) {
			close(arrived)
			<-ctx.Done()
			return Answer{}, ctx.Err()
		})
	}()
	ctx := within(t, time.Hour)
	go func() { _, _ = g.Do(ctx, Request{To: at("leader"), Body: []byte("x")}) }()
	<-arrived
	_ = p.Close()
	select {
	case <-served:
	case <-time.After(patience):
		t.Error("a request continues after the port was closed")
	}
}
