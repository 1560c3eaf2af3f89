package httpapi

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"
)

const Burst = burst

var HashedKey = hashedKey

// ForgetCallers resets the rate limits, and SetAuditRation the number of lines that the audit log may still write.
func (s *Server) ForgetCallers()           { clear(s.callers.all) }
func (s *Server) SetAuditRation(n float64) { s.rationed.lines.left = n }

// CheckStreamWasPaced checks that a stream was slowed down, and has left bytes for other requests.
func (s *Server) CheckStreamWasPaced(t *testing.T, method string) {
	for name, c := range s.callers.all {
		if c.streamed.at.IsZero() || c.streamed.left < -3*ProgressBytes {
			t.Errorf("%s: %s was not slowed down: %+v", method, name, c.streamed)
		}
		if c.bytes.left < float64(s.cfg.Limits.Bytes/2) {
			t.Errorf("%s: %s has %.0f bytes left for other requests", method, name, c.bytes.left)
		}
	}
}

func TestBucketsAndWatchCounts(t *testing.T) {
	var b bucket
	now := time.Now()
	if b.wait(now, 100) != 0 {
		t.Error("a new caller must wait")
	}
	b.left -= 1000 // a big answer
	if wait := b.wait(now, 100); wait < 8*time.Second || wait > 9*time.Second {
		t.Errorf("a caller that is 800 bytes over 100 a second waits %v", wait)
	}
	if b.wait(now.Add(9*time.Second), 100) != 0 {
		t.Error("the caller waits too long")
	}

	c := callers{limits: Limits{Watches: 2}}
	end, err := c.watch([]string{"x"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.watch([]string{"x", "token a"}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.watch([]string{"token a", "x"}); err == nil || c.all["token a"].watches != 1 {
		t.Errorf("a third watch: %v", err)
	}
	end()
	if _, err := c.watch([]string{"x"}); err != nil {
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

// A new caller is not forgotten before it is counted.
func TestManyCallers(t *testing.T) {
	c := callers{limits: Limits{Watches: 1}}
	for i := range maxCallers - 1 {
		end, err := c.watch([]string{strconv.Itoa(i)})
		if err != nil {
			t.Fatal(err)
		}
		end()
	}
	if _, err := c.watch([]string{"a new address", "token new"}); err != nil || len(c.all) != 2 {
		t.Errorf("%v, %d callers", err, len(c.all))
	}
}

func TestRequestsDoNotStarveStreams(t *testing.T) {
	c, names := callers{limits: Limits{Bytes: 1 << 20}}, []string{"a"}
	c.used(names, 1<<30)
	if wait := time.Until(c.reserve(names)); wait > 0 {
		t.Errorf("a stream waits %v", wait)
	}
}

func TestAbandonedStreamsLeaveNoDebt(t *testing.T) {
	s := NewWaiting(nil, Config{Limits: Limits{Bytes: ProgressBytes}})
	x := &exchange{s: s, r: httptest.NewRequestWithContext(expired, http.MethodGet, "/v1/kv", nil), callers: []string{"a"}}
	for range 100 {
		x.pace(nil)
	}
	if left := s.callers.all["a"].streamed.left; left < -2*ProgressBytes {
		t.Errorf("the address owes %.0f bytes that it never got", -left)
	}
}
