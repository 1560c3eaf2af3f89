package client_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// byHost is a network without sockets. The host of an endpoint names the state of its node.
type byHost struct{}

func (byHost) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	fail := func(status int, code kv.Code, detail string) {
		problem(status, map[string]any{"code": code, "detail": detail})(w, r)
	}
	switch strings.TrimRight(r.URL.Hostname(), "0123456789") {
	case "dead":
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	case "frozen":
		<-r.Context().Done()
		return nil, r.Context().Err()
	case "leaderless":
		fail(503, kv.CodeNoLeader, "no quorum")
	case "removed":
		fail(503, kv.CodeNotReady, "it was removed")
	case "corrupt":
		fail(500, kv.CodeCorruption, "a block is corrupt")
	default:
		respondWith(200, `{"id":"good"}`)(w, r)
	}
	return w.Result(), nil
}

// statusVia reads a status through the endpoints on a simulated clock.
func statusVia(t *testing.T, timeout time.Duration, endpoints string) (s kv.Status, err error) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var c *client.Client
		if c, err = client.New(client.Config{Endpoints: strings.Fields(endpoints), Timeout: timeout, HTTPClient: &http.Client{Transport: byHost{}}}); err != nil {
			t.Fatal(err)
		}
		s, err = c.Status(context.Background())
	})
	return s, err
}

func TestCallReachesTheLastEndpoint(t *testing.T) {
	t.Parallel()
	for _, endpoints := range []string{
		"dead good", "frozen good", "frozen1 frozen2 frozen3 frozen4 good", "removed leaderless good", "corrupt good",
	} {
		for _, timeout := range []time.Duration{time.Second, client.DefaultTimeout} {
			if s, err := statusVia(t, timeout, endpoints); err != nil || s.ID != "good" {
				t.Errorf("%s within %v: %q, %v", endpoints, timeout, s.ID, err)
			}
		}
	}
}

func TestErrorNamesTheLostQuorumInAnyOrder(t *testing.T) {
	t.Parallel()
	for _, endpoints := range []string{
		"leaderless dead1 dead2", "dead1 leaderless dead2", "dead1 dead2 leaderless", "leaderless frozen",
		"frozen leaderless", "leaderless removed",
	} {
		if _, err := statusVia(t, client.DefaultTimeout, endpoints); !errors.Is(err, kv.ErrNoLeader) || kv.AsError(err).Msg != "no quorum" {
			t.Errorf("%s: %v", endpoints, err)
		}
	}
}

func TestErrorNamesEveryDeadEndpoint(t *testing.T) {
	t.Parallel()
	_, err := statusVia(t, client.DefaultTimeout, "dead1 dead2")
	if msg := kv.AsError(err).Msg; !errors.Is(err, kv.ErrNotReady) || !strings.Contains(msg, "dead1") || !strings.Contains(msg, "dead2") {
		t.Error(err)
	}
}

func TestErrorHidesThePasswordOfAnEndpoint(t *testing.T) {
	t.Parallel()
	for _, host := range []string{"dead", "frozen"} {
		_, err := statusVia(t, client.DefaultTimeout, "http://ada:hunter2@"+host)
		if err == nil || !strings.Contains(err.Error(), "@"+host) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", host, err)
		}
	}
}

// A node examines its voters when it is asked for the health of its cluster, so it knows the cause only after that.
func TestSurveyHasTheLatestReasonOfALostQuorum(t *testing.T) {
	t.Parallel()
	notReady := func(detail string) http.HandlerFunc {
		return problem(503, map[string]any{"code": kv.CodeNotReady, "detail": detail})
	}
	n := newNode(t, notReady("wait for the election"), respondWith(200, `{"id":"n1"}`), respondWith(200, `{"health":{"quorum":false}}`), notReady("no quorum"))
	c, err := client.New(client.Config{Endpoints: []string{n.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if r := c.Survey(t.Context())[0]; r.NotReady == nil || !strings.Contains(r.NotReady.Error(), "no quorum") {
		t.Errorf("%+v", r)
	}
}

func TestErrorNamesAMistakeWithTLS(t *testing.T) {
	t.Parallel()
	secure := httptest.NewUnstartedServer(respondWith(200, "ok"))
	secure.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	secure.StartTLS()
	defer secure.Close()
	plain := newNode(t, respondWith(200, "ok"))
	for endpoint, want := range map[string]string{
		secure.URL: "trust the node's CA certificate",
		strings.Replace(plain.URL, "http:", "https:", 1): "begin the endpoint with http://",
	} {
		if err := dial(t, time.Minute, endpoint).Ready(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", endpoint, err, want)
		}
	}
	refusing := newRawNode(t, foreign(400, "Client sent an HTTP request to an HTTPS server.\n"))
	if err := dial(t, time.Minute, refusing).Ready(t.Context()); err == nil || !strings.Contains(err.Error(), "begin the endpoint with https://") {
		t.Error(err)
	}
}

func TestAdviceAboutAConnectionHasAHint(t *testing.T) {
	t.Parallel()
	for hint, cause := range map[kv.Hint]error{
		kv.HintAuthority: x509.UnknownAuthorityError{},
		kv.HintCertName:  x509.HostnameError{Certificate: &x509.Certificate{}, Host: "n1"},
		kv.HintNodeCert:  &tls.CertificateVerificationError{Err: errors.New("expired")},
		kv.HintScheme:    http.ErrSchemeMismatch,
		kv.HintHost:      &net.DNSError{Err: "no such host"},
		kv.HintEndpoint:  syscall.ECONNREFUSED,
	} {
		refuse := roundTripper(func(*http.Request) (*http.Response, error) {
			return nil, &net.OpError{Op: "dial", Err: cause}
		})
		c, err := client.New(client.Config{HTTPClient: &http.Client{Transport: refuse}})
		if err != nil {
			t.Fatal(err)
		}
		e := kv.AsError(c.Ready(t.Context()))
		if e.Hint != hint || e.HintText == "" || !strings.HasSuffix(e.Msg, e.HintText) {
			t.Errorf("%v: got %#v, want the hint %s", cause, e, hint)
		}
	}
}

// losesResponses breaks each connection after the request.
type losesResponses struct{}

func (losesResponses) RoundTrip(*http.Request) (*http.Response, error) {
	return nil, &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET}
}

func TestUnknownOutcomeNamesTheTimeThatIsLeft(t *testing.T) {
	t.Parallel()
	for timeout, want := range map[time.Duration]string{time.Minute: "within 9m ", time.Hour: "within 2m "} {
		synctest.Test(t, func(t *testing.T) {
			via := &http.Client{Transport: losesResponses{}}
			c, err := client.New(client.Config{Endpoints: []string{"node"}, Timeout: timeout, HTTPClient: via})
			if err == nil {
				_, err = c.Put(t.Context(), "k", nil, client.WriteOptions{IdempotencyKey: "once"})
			}
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("after a timeout of %v: %v, want %q", timeout, err, want)
			}
		})
	}
}
