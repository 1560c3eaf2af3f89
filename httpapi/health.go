package httpapi

import (
	"context"
	"net/http"
	"strings"

	"github.com/settkv/sett/kv"
)

// liveness returns the check of /livez. A node that fails it should be restarted.
func (s *Server) liveness() []kv.Check {
	if err := s.cfg.Store.Live(); err != nil {
		e := kv.AsError(err)
		detail := e.Msg
		if e.Code == kv.CodeInternal {
			detail = err.Error() // operators read this page and need the cause
		}
		return []kv.Check{{Name: "live", Detail: detail}}
	}
	return []kv.Check{{Name: "live", OK: true}}
}

// probe serves /livez, /readyz and /healthz: 200 and "ok", or 503 and the failed checks. With verbose it lists every
// check on a line of its own.
func (s *Server) probe(checks func() []kv.Check) handler {
	return func(_ context.Context, x *exchange) error {
		if err := x.params.checkFlags("verbose"); err != nil {
			return err
		}
		status := http.StatusOK
		var lines, failed []string
		for _, c := range checks() {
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
		case x.params.flag("verbose"):
			if status != http.StatusOK {
				x.Header().Set("Retry-After", "1")
			}
			return x.writeBytes(status, "text/plain; charset=utf-8", []byte(strings.Join(lines, "\n")+"\n"))
		case status != http.StatusOK:
			return kv.Errorf(kv.CodeNotReady, "%s", strings.Join(failed, "; "))
		}
		return x.writeBytes(http.StatusOK, "text/plain; charset=utf-8", []byte("ok\n"))
	}
}
