package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/settkv/sett/kv"
)

// liveness returns the check of /livez. A node that fails it should be restarted.
func (s *Server) liveness() []kv.Check { return liveChecks(s.cfg.Store.Live()) }

// liveChecks returns the check for a result of Store.Live.
func liveChecks(err error) []kv.Check {
	if err != nil {
		e := kv.AsError(err)
		detail := e.Msg
		if e.Code == kv.CodeInternal {
			detail = err.Error() // operators read this page and need the cause
		}
		return []kv.Check{{Name: "live", Detail: detail}}
	}
	return []kv.Check{{Name: "live", OK: true}}
}

// probe serves /livez, /readyz and /healthz.
func (s *Server) probe(checks func() []kv.Check) handler {
	return func(_ context.Context, x *exchange) error {
		status, text, err := describeChecks(checks(), x.params)
		if err != nil {
			return err
		}
		if status != http.StatusOK {
			x.Header().Set("Retry-After", "1")
		}
		return x.writeBytes(status, plainText, []byte(text))
	}
}

const plainText = "text/plain; charset=utf-8"

// describeChecks returns 200 and "ok", or an error with the failed checks. With the parameter verbose it returns 200 or 503, and
// every check on a line of its own.
func describeChecks(checks []kv.Check, p params) (status int, text string, err error) {
	status = http.StatusOK
	var lines, failed []string
	for _, c := range checks {
		detail := ""
		if c.Detail != "" {
			detail = ": " + c.Detail
		}
		if c.OK {
			lines = append(lines, "[+]"+c.Name+" ok"+detail)
			continue
		}
		status = http.StatusServiceUnavailable
		lines, failed = append(lines, "[-]"+c.Name+" failed"+detail), append(failed, c.Name+detail)
	}
	switch {
	case p.flag("verbose"):
		return status, strings.Join(lines, "\n") + "\n", nil
	case status != http.StatusOK:
		return 0, "", kv.Errorf(kv.CodeNotReady, "%s", strings.Join(failed, "; "))
	}
	return status, "ok\n", nil
}

// etcdHealth returns the response to etcd's probe, whose body scripts read.
func etcdHealth(checks []kv.Check) *http.Response {
	status, reason := http.StatusOK, ""
	if _, _, err := describeChecks(checks, params{}); err != nil {
		status, reason = http.StatusServiceUnavailable, kv.AsError(err).Msg
	}
	text, _ := json.Marshal(reason) // a string always marshals
	return lastResponse(status, "application/json", fmt.Appendf(nil, `{"health":"%t","reason":%s}`, reason == "", text))
}

// probeResponse returns the response of the node id to the probe r, which has not passed the gate.
func probeResponse(r *http.Request, id string, checks []kv.Check) (resp *http.Response) {
	defer func() { resp.Header.Set(headerNode, id) }()
	if r.URL.EscapedPath() == "/health" {
		return etcdHealth(checks)
	}
	p, err := parseParams(r.URL.RawQuery, []string{"verbose"})
	status, text, notReady := describeChecks(checks, p)
	if err := cmp.Or(err, p.checkFlags(), notReady); err != nil {
		return problemResponse(kv.AsError(err))
	}
	return lastResponse(status, plainText, []byte(text))
}
