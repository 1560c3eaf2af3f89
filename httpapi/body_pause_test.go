package httpapi_test

import (
	"errors"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

// slowLines is an input that pauses before each of its lines.
type slowLines struct {
	t     *testing.T
	pause time.Duration
	left  int
}

func (s *slowLines) Read(p []byte) (int, error) {
	if s.left == 0 {
		return 0, io.EOF
	}
	s.left--
	select {
	case <-time.After(s.pause):
	case <-s.t.Context().Done():
	}
	return copy(p, `{"key":"a","value":"1"}`+"\n"), nil
}

func TestSlowUploadLastsUntilItsMemoryIsNeeded(t *testing.T) {
	t.Parallel()
	n := newFixture(t).store.node
	for _, c := range []struct {
		name   string
		pause  time.Duration
		lines  int
		needed bool
		want   error
	}{
		{"long pauses", 9 * time.Minute, 2, false, nil},
		{"a trickle", time.Second, 30, false, nil},
		{"silence", time.Hour, 1, false, kv.ErrTimeout},
		{"a pause while others wait", time.Minute, 1, true, kv.ErrTimeout},
		{"a trickle while others wait", 900 * time.Millisecond, 60, true, kv.ErrTimeout},
	} {
		for _, http2 := range []bool{false, true} {
			simulate(t, n, func(t *testing.T, s *simulation) {
				s.start(t)
				tr := s.http2()
				if !http2 {
					tr.Protocols = nil
				}
				defer tr.CloseIdleConnections()
				cl, err := client.New(client.Config{
					Endpoints: []string{simulatedServer}, HTTPClient: &http.Client{Transport: tr},
				})
				check.Must(t, err)
				defer cl.Close()
				if c.needed {
					time.AfterFunc(15*time.Second, func() {
						other := budget.Grant{Account: s.budget.Requests}
						other.Await(t.Context(), other.Account.Capacity())
						other.Release()
					})
				}
				began := time.Now()
				_, err = cl.Load(t.Context(), &slowLines{t, c.pause, c.lines})
				if !errors.Is(err, c.want) || time.Since(began) >= time.Hour {
					t.Errorf("%s, HTTP/2 %t: got %v after %v, want %v", c.name, http2, err, time.Since(began), c.want)
				}
				eventually(t, "the memory is free", func() bool { return s.budget.Requests.Used() == 0 })
			}, func(c *Config) { c.MaxInflightBytes = 2 << 20 })
		}
	}
}
