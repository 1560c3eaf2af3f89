package gate

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

func TestBucketMayBeOverdrawn(t *testing.T) {
	b, now := newBucket(100), time.Now()
	if b.wait(now) != 0 {
		t.Error("a new client must wait")
	}
	b.take(now, 1000) // a big response
	if wait := b.wait(now); wait < 8*time.Second || wait > 9*time.Second {
		t.Errorf("a client that is 800 bytes over 100 a second waits %v", wait)
	}
	if b.wait(now.Add(9*time.Second)) != 0 {
		t.Error("the client waits too long")
	}
	if n := b.TokensAt(now.Add(time.Hour)); n != burstSeconds*100 {
		t.Errorf("the bucket fills up to %v", n)
	}
}

func openWatch(g *Gate, limit int, names ...string) (func(), *kv.Error) {
	return g.clients.open(names, "watches", limit, func(u *client) *int { return &u.watches })
}

func TestClientThatKeepsToItsRatesIsNeverRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const requests, size = 100, 1000
		c := clients{limits: Limits{Requests: requests, Bytes: requests * size}, all: map[string]*client{}}
		name := []string{"a"}
		for second := range 60 {
			for i := range requests { // all at once
				if err := c.begin(name); err != nil {
					t.Fatalf("request %d of second %d: %v", i, second, err)
				}
				c.charge(name, size)
			}
			<-time.After(time.Second)
		}
	})
}

func TestWatchCountsForAllNamesOrNone(t *testing.T) {
	g := New(Config{})
	end, err := openWatch(g, 2, "x")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := openWatch(g, 2, "x", "token a"); err != nil {
		t.Fatal(err)
	}
	if _, err := openWatch(g, 2, "token a", "x"); err == nil || g.clients.all["token a"].watches != 1 {
		t.Errorf("a third watch: %v", err)
	}
	end()
	if _, err := openWatch(g, 2, "x"); err != nil {
		t.Error(err)
	}
}

func TestAddressOf(t *testing.T) {
	for from, want := range map[string]string{
		"192.0.2.7:80": "192.0.2.7", "[::ffff:192.0.2.7]:80": "192.0.2.7", "[2001:db8:1:2:3:4:5:6]:80": "2001:db8:1:2::/64", "[2001:db8:1:2::1]:81": "2001:db8:1:2::/64",
		"[2001:db8:1:3::1]:80": "2001:db8:1:3::/64", "[fe80::1%eth0]:80": "fe80::/64", "[::1]:80": "::/64", "name:80": "name",
	} {
		if got := addressOf(from); got != want {
			t.Errorf("%s counts as %s, want %s", from, got, want)
		}
	}
}

func TestNewClientIsNotForgottenBeforeItIsCounted(t *testing.T) {
	g := New(Config{})
	for i := range maxClients - 1 {
		end, err := openWatch(g, 1, strconv.Itoa(i))
		if err != nil {
			t.Fatal(err)
		}
		end()
	}
	if _, err := openWatch(g, 1, "a new address", "token new"); err != nil || len(g.clients.all) != 2 {
		t.Errorf("%v, %d clients", err, len(g.clients.all))
	}
}

func TestRequestsDoNotStarveStreams(t *testing.T) {
	c, names := &New(Config{Limits: Limits{Bytes: 1 << 20}}).clients, []string{"a"}
	c.charge(names, 1<<30)
	if wait := time.Until(c.reserve(names, PieceBytes)); wait > 0 {
		t.Errorf("a stream waits %v", wait)
	}
}

func TestAbandonedStreamsLeaveNoDebt(t *testing.T) {
	g := New(Config{Limits: Limits{Bytes: PieceBytes}})
	c := g.Begin(wait.Never, Request{})
	c.names = []string{"a"}
	for range 100 {
		c.pace(nil)
	}
	if left := g.clients.all["a"].streamed.Tokens(); left < -2*PieceBytes {
		t.Errorf("the address owes %.0f bytes that it never got", -left)
	}
}

func TestSlowLogHasOneLineASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		g := New(Config{Logger: slog.New(slog.NewTextHandler(&out, nil)), SlowRequest: time.Second})
		call := func(took time.Duration) {
			c := g.Begin(t.Context(), Request{Operation: Operation{Method: "GET"}, ID: "r-1", Path: "/v1/kv/a%20b"})
			c.Start, c.Trace.Replicate = c.Start.Add(-took), 900*time.Millisecond
			c.Report(200, nil)
			c.End()
		}
		call(time.Second)
		for range 5 {
			call(2 * time.Second)
		}
		<-time.After(time.Second)
		call(3 * time.Second)
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		if len(lines) != 2 || !strings.Contains(lines[0], "request_id=r-1 method=GET path=/v1/kv/a%20b status=200 took=2s") ||
			!strings.Contains(lines[0], "replicate=900ms") || !strings.HasSuffix(lines[0], "others=0") ||
			!strings.Contains(lines[1], "took=3s") || !strings.HasSuffix(lines[1], "others=4") {
			t.Errorf("the lines are\n%s", &out)
		}
	})
}
