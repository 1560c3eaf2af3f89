package httpapi

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

// open reports whether a route needs no token.
func (rt *route) open() bool { return rt.isProbe() || rt.name == "openapi" }

// checkHost rejects requests for a host that this node does not answer for. A page of a browser could otherwise reach the node
// by letting its own name point to it.
func (x *exchange) checkHost() error {
	hosts := x.s.cfg.AllowedHosts
	if len(hosts) == 0 || slices.ContainsFunc(hosts, func(h string) bool { return strings.EqualFold(h, hostOf(x.r.Host)) }) {
		return nil
	}
	return kv.NotApplied(kv.CodeForbidden, "this node answers for %s only (allowed-hosts)", strings.Join(hosts, ", "))
}

// login finds out who sends the request. Without a valid token, x.session stays nil. It may wait, because a new token
// may not have reached this node yet.
func (x *exchange) login(ctx context.Context) error {
	session, err := x.s.cfg.Login(ctx, bearer(x.r.Header.Values("Authorization")))
	if err == nil { // with an error it may be a nil pointer, which is not nil here
		x.session, x.grant.Token = session, session.Caller()
		x.hold = x.s.cfg.Budget.Hold(x.grant.Token)
		http2Conn(x.r).Authenticate()
	}
	return err
}

// awaitLogin is login for a token that this node doesn't know. Without a leader such requests wait long, so they may take
// only some of the places for requests. Otherwise strangers could keep everybody else out.
func (x *exchange) awaitLogin(ctx context.Context) error {
	select {
	case x.s.logins <- struct{}{}:
		defer func() { <-x.s.logins }()
		return x.login(ctx)
	default:
		return budget.Overloaded()
	}
}

// admit counts the request for its token and checks the right that its route needs. denied is the error of login.
func (x *exchange) admit(denied error, right kv.Right) error {
	ctx, cancel := context.WithDeadline(x.r.Context(), x.deadline)
	defer cancel()
	x.admitted = true
	http2Conn(x.r).Admit()
	if denied != nil {
		if err := x.awaitLogin(ctx); err != nil {
			return err
		}
	}
	if name := x.session.Caller(); name != "" {
		x.callers = append(x.callers, "token "+name)
		if err := x.s.callers.begin(x.callers[1:]); err != nil {
			return err
		}
	}
	if right == "" {
		return nil
	}
	return x.session.May(ctx, right)
}

// tokenErr returns an error if the caller's token has ended since the login.
func (x *exchange) tokenErr() error {
	if x.session == nil {
		return nil
	}
	return x.session.Err()
}

// mayTell reports whether an answer with a status may tell the cluster's revision and leader. Nobody without a valid token
// learns them.
func (x *exchange) mayTell(status int) bool {
	return x.session != nil && status != http.StatusUnauthorized
}

// bearer returns the token of a request, or "" if it has none.
func bearer(authorization []string) string {
	if len(authorization) != 1 {
		return ""
	}
	scheme, token, _ := strings.Cut(authorization[0], " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return ""
	}
	return strings.TrimSpace(token)
}
