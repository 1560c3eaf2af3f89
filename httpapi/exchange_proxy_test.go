package httpapi_test

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

// behindProxies trusts loopback, two private networks, and the address from which fixture.do sends.
func behindProxies(c *Config) {
	for _, p := range []string{"127.0.0.1/32", "192.0.2.1/32", "10.0.0.0/8", "fd00::/8"} {
		c.TrustedProxies = append(c.TrustedProxies, netip.MustParsePrefix(p))
	}
}

func TestLogsNameTheClientBehindTrustedProxies(t *testing.T) {
	t.Parallel()
	var audit, log strings.Builder
	f := sharedFixture(t, behindProxies, func(c *Config) {
		c.Audit, c.SlowRequest = slog.New(slog.NewJSONHandler(&audit, nil)), time.Nanosecond
		c.Logger = slog.New(slog.NewJSONHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	const proxy, client, forged = "10.0.0.1", "203.0.113.7", "198.51.100.6"
	const xff, forwarded = "X-Forwarded-For: ", "Forwarded: "
	for i, c := range []struct{ peer, headers, client, proxy string }{
		{proxy, xff + client, client, proxy},
		{proxy, "Other: header", proxy, ""},
		{client, xff + forged, client, ""},
		{client, forwarded + "for=" + forged, client, ""},
		{proxy, xff + forged + ", " + client + ",10.0.0.2", client, proxy},
		{proxy, xff + forged + "\n" + xff + client, client, proxy},
		{proxy, xff + `"` + forged + ", " + client, client, proxy},
		{proxy, xff + client + ":4711", client, proxy},
		{proxy, xff + "::ffff:" + client, client, proxy},
		{proxy, xff + "10.0.0.3, 10.0.0.2", "10.0.0.3", proxy},
		{proxy, xff + forged + ", unknown", proxy, ""},
		{proxy, xff + client + "\n" + forwarded + "for=" + forged, client, proxy},
		{"[::ffff:10.0.0.1]", xff + client, client, "::ffff:10.0.0.1"},
		{"[fd00::1]", xff + "2001:DB8::1%text", "2001:db8::1", "fd00::1"},
		{proxy, forwarded + "for=" + forged + ", proto=https;For=" + client + ";by=10.0.0.1", client, proxy},
		{proxy, forwarded + `for="[2001:db8::1]:4711", for=10.0.0.2`, "2001:db8::1", proxy},
		{proxy, forwarded + `for="` + forged + `, for=` + client, client, proxy},
		{proxy, forwarded + "for=" + client + `;host="\",for=` + forged + `;a="`, client, proxy},
		{proxy, forwarded + "for=" + forged + ", for=_hidden, for=10.0.0.2", "10.0.0.2", proxy},
		{proxy, forwarded + "for=" + forged + ", proto=https", proxy, ""},
	} {
		audit.Reset()
		r := httptest.NewRequest(http.MethodPut, "/v1/kv/a?ttl=bad", nil)
		r.RemoteAddr = c.peer + ":1234"
		addHeaders(t, r, strings.Split(c.headers, "\n"))
		f.srv.Handler().ServeHTTP(httptest.NewRecorder(), r)
		var got struct{ Address, Proxy string }
		if err := json.Unmarshal([]byte(audit.String()), &got); err != nil || got.Address != c.client || got.Proxy != c.proxy {
			t.Errorf("%q from %s: %+v, %v; want %s through %q", c.headers, c.peer, got, err, c.client, c.proxy)
		}
		if i == 0 && strings.Count(log.String(), `"remote":"`+client+`"`) != 2 {
			t.Errorf("the slow log and the access log don't both name the client:\n%s", &log)
		}
	}
}

func TestClientsOfAProxyHaveLimitsOfTheirOwn(t *testing.T) {
	t.Parallel()
	const first, second = "X-Forwarded-For: 203.0.113.1", "X-Forwarded-For: 203.0.113.2"
	t.Run("failed logins", func(t *testing.T) {
		for trusted, want := range map[bool]int{true: http.StatusOK, false: http.StatusTooManyRequests} {
			f := sharedFixture(t, locked, func(c *Config) {
				if c.Limits.Bytes = 1; trusted { // one response uses this up for minutes
					behindProxies(c)
				}
			})
			wantProblem(t, f.do(t, http.MethodGet, "/v1/status", "", first), 401, kv.CodeUnauthenticated)
			wantProblem(t, f.do(t, http.MethodGet, "/v1/status", "", first), 429, kv.CodeOverloaded)
			if w := f.do(t, http.MethodGet, "/v1/status", "", second, "Authorization: Bearer valid"); w.Code != want {
				t.Errorf("trusted %v: the other client gets %d, want %d", trusted, w.Code, want)
			}
		}
	})
	for name, limit := range map[string]func(*Config){
		"connections": func(c *Config) { c.Limits.Connections = 1 },
		"watches":     func(c *Config) { c.Limits.Watches = 1 },
	} {
		t.Run(name, func(t *testing.T) {
			f := sharedFixture(t, behindProxies, limit)
			addr := f.listen(t)
			w := watch(t, addr, "key=unused", first)
			watch(t, addr, "key=unused", second)
			wantProblem(t, f.do(t, http.MethodHead, "/v1/watch", "", first), 429, kv.CodeOverloaded)
			_ = w.resp.Body.Close()
			eventually(t, "the client may watch again", func() bool { return f.do(t, http.MethodHead, "/v1/watch", "", first).Code == http.StatusOK })
		})
	}
}
