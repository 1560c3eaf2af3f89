package gate_test

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/httpapi/listener"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

func TestAllConnectionsWithinTheLimitAreServed(t *testing.T) {
	t.Parallel()
	conns := make([]net.Conn, long.Size(200, 4000))
	r := newRig(t, startNode(t), gate.Config{Conns: listener.Config{MaxConns: len(conns), HeaderTimeout: time.Minute}})
	l := listen(t)
	var serving sync.WaitGroup
	defer serving.Wait()
	defer r.http.Close()
	serving.Go(func() { _ = r.http.Serve(l) }) // the requests fail if it does
	for i := range conns {
		conns[i] = dial(t, l)
		fmt.Fprintf(conns[i], "PUT /v1/kv/app/%d?timeout=1m HTTP/1.1\r\nHost: h\r\nAuthorization: Bearer app\r\n\r\n", i)
	}
	for i, c := range conns {
		resp, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil || resp.StatusCode != http.StatusCreated {
			t.Fatalf("connection %d: %v, %v", i, resp, err)
		}
		_ = resp.Body.Close()
	}
}

// streamsBytes is a max-inflight-bytes with buffers for four streams.
const streamsBytes = 1 << 20

func TestUnreadStreamsHaveBoundedBuffers(t *testing.T) {
	t.Parallel()
	r := newRig(t, startNode(t), gate.Config{MaxInflightBytes: streamsBytes})
	open := func(timeout time.Duration) error {
		call := r.Begin(context.Background(), gate.Request{Remote: here, Token: "app"})
		t.Cleanup(call.End)
		s, err := call.Admit()
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // the call's Timeout bounds only the wait
		t.Cleanup(cancel)
		call.Timeout = timeout
		sc, err := s.Stream(ctx, kv.Scan{Range: kv.PrefixRange("app/")}, kv.ReadOptions{})
		if err == nil {
			t.Cleanup(func() { sc.Close() })
		}
		return err
	}
	for i := range 4 {
		if err := open(time.Minute); err != nil {
			t.Fatalf("stream %d: %v", i, err)
		}
	}
	// The rejection is due after three quarters of the timeout. A busy machine may miss the last quarter.
	err := open(50 * time.Millisecond)
	for timeout := time.Second; codeOf(err) == kv.CodeTimeout && timeout < time.Minute; timeout *= 4 {
		err = open(timeout)
	}
	if codeOf(err) != kv.CodeOverloaded {
		t.Errorf("a stream beyond the share: %v", err)
	}
}

func TestSimultaneousStreamsTakeTurns(t *testing.T) {
	t.Parallel()
	r := newRig(t, startNode(t), gate.Config{MaxInflightBytes: streamsBytes})
	r.want(ok, "app", "put app/k v")
	var all sync.WaitGroup
	for range long.Size(300, 5000) {
		all.Go(func() {
			if keys := r.want(ok, "app", "list app/"); keys != "app/k" {
				t.Errorf("a stream has the keys %q", keys)
			}
		})
	}
	all.Wait()
}

func TestLimitOfWatchesGrowsWithTheMemory(t *testing.T) {
	t.Parallel()
	if n := gate.New(gate.Config{MemoryBytes: 384 << 20}).Conns.Waits.Max / gate.WatchBytes; n < 43_000 {
		t.Errorf("a node of 512 MiB allows %d watches", n)
	}
}
