package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/settkv/sett/kv"
)

// redirect responds with 307 if the request asks for it and another node leads.
func (x *exchange) redirect(ctx context.Context) (done bool, err error) {
	if !x.params.flag("redirect") {
		return false, nil
	}
	leader, err := x.s.gate.Store().AwaitLeader(ctx)
	if err != nil || leader.ID == x.s.cfg.ID {
		return false, err
	}
	u, err := leaderURL(leader.HTTPAddr, x.r.URL, x.s.cfg.TLS != nil)
	if err != nil {
		return false, err
	}
	if x.body.unread() {
		x.rejectBody()
	}
	x.failure = kv.NotApplied(kv.CodeNoLeader, "redirected to the leader")
	x.Header().Set("Location", u.String())
	return true, x.writeBytes(http.StatusTemporaryRedirect, "", nil)
}

// leaderURL returns the URL of the same resource on the leader. It keeps the path's bytes, and escapes the bytes of the
// query that a request line can't contain.
func leaderURL(addr string, from *url.URL, encrypted bool) (*url.URL, error) {
	scheme := "http://"
	if encrypted {
		scheme = "https://"
	}
	if !strings.Contains(addr, "://") {
		addr = scheme + addr
	}
	base, err := url.Parse(addr)
	if err != nil || base.Host == "" {
		return nil, &kv.Error{Code: kv.CodeNoLeader, Outcome: kv.OutcomeNotApplied, Msg: "the leader's HTTP address is malformed; check http-advertise of that node", Err: err}
	}
	return &url.URL{
		Scheme: base.Scheme, Host: base.Host,
		Path: from.Path, RawPath: from.EscapedPath(), RawQuery: safeQuery(from.RawQuery),
	}, nil
}

func safeQuery(q string) string {
	var b strings.Builder
	for _, c := range []byte(q) {
		if c <= ' ' || c >= 0x7f || strings.IndexByte(`"<>#`, c) >= 0 {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}
