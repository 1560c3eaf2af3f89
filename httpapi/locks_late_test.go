package httpapi_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/testnode"
)

// echoingNetwork is a transport that keeps a copy of each write to an election, to deliver it late.
type echoingNetwork struct {
	http.Transport
	mu     sync.Mutex
	copies []*http.Request
}

func (n *echoingNetwork) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodGet || !strings.HasPrefix(r.URL.Path, "/v1/elections/") {
		return n.Transport.RoundTrip(r)
	}
	var value []byte
	if r.Body != nil {
		value, _ = io.ReadAll(r.Body) // it is in memory
	}
	clone := func(ctx context.Context) *http.Request {
		c, _ := http.NewRequestWithContext(ctx, r.Method, r.URL.String(), bytes.NewReader(value))
		c.Header = r.Header.Clone()
		return c
	}
	n.mu.Lock()
	n.copies = append(n.copies, clone(context.Background()))
	n.mu.Unlock()
	return n.Transport.RoundTrip(clone(r.Context()))
}

// take returns the copies, and forgets them.
func (n *echoingNetwork) take() (copies []*http.Request) {
	n.mu.Lock()
	defer n.mu.Unlock()
	copies, n.copies = n.copies, nil
	return copies
}

func (n *echoingNetwork) deliver(t *testing.T, copies []*http.Request) {
	t.Helper()
	for _, r := range copies {
		r = r.Clone(t.Context())
		if strings.HasSuffix(r.URL.Path, "/resign") { // the client gives each new try another key
			r.Header.Del("Idempotency-Key")
		}
		r.Body, _ = r.GetBody() // it is in memory
		resp, err := n.Transport.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
	}
}

func TestLateRequestsOfTheClientSpareALaterTenure(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	network, ctx := &echoingNetwork{}, t.Context()
	defer network.CloseIdleConnections()
	c, err := client.New(client.Config{
		Endpoints: []string{testnode.Start(t).HTTPAddr()}, Timeout: time.Minute, HTTPClient: &http.Client{Transport: network},
	})
	must(err)
	var sessions [2]*client.Session
	for i := range sessions {
		sessions[i], err = c.NewSession(ctx, client.SessionOptions{TTL: time.Hour})
		must(err)
		defer func() { must(sessions[i].Close(ctx)) }()
	}
	e, rival := sessions[0].Election("e"), sessions[1].Election("e")

	// A try fails, and a wait is canceled.
	must(rival.Campaign(ctx, []byte("rival")))
	if err := e.TryCampaign(ctx, []byte("tried")); !errors.Is(err, client.ErrLocked) {
		t.Fatal(err)
	}
	waiting, cancel := context.WithCancel(ctx)
	ended := make(chan error)
	go func() { ended <- e.Campaign(waiting, []byte("canceled")) }()
	eventually(t, "the campaign waits", func() bool {
		_, _, err := c.Get(ctx, kv.ClaimKey("e", sessions[0].Lease()), kv.ReadOptions{})
		return err == nil
	})
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	must(rival.Resign(ctx))
	// A resignation fails, and goes on in the background.
	must(e.Campaign(ctx, []byte("first")))
	must(e.Proclaim(ctx, []byte("proclaimed")))
	if e.Resign(waiting) == nil {
		t.Fatal("the canceled resignation has succeeded")
	}

	must(e.Campaign(ctx, []byte("second")))
	must(e.Proclaim(ctx, []byte("latest")))
	late := network.take()
	network.deliver(t, late)
	if l, err := e.Leader(ctx); err != nil || l.Fence != e.Claim().Fence || string(l.Value) != "latest" {
		t.Errorf("the leader is %+v, want %+v with the latest value: %v", l, e.Claim(), err)
	}
	must(e.Resign(ctx))
	network.deliver(t, late)
	if l, err := e.Leader(ctx); !errors.Is(err, kv.ErrNotFound) {
		t.Errorf("a late campaign has made a leader: %+v, %v", l, err)
	}
}
