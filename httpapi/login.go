package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/front/gate"
	"github.com/settkv/sett/kv"
)

// checkHost rejects requests for a host that this node does not serve. A page of a browser could otherwise reach the node
// by letting its own name point to it.
func (x *exchange) checkHost() error {
	hosts := x.s.cfg.AllowedHosts
	if len(hosts) == 0 || slices.ContainsFunc(hosts, func(h string) bool { return strings.EqualFold(h, gate.Host(x.r.Host)) }) {
		return nil
	}
	return kv.NotApplied(kv.CodeForbidden, "this node serves %s only (allowed-hosts)", strings.Join(hosts, ", "))
}

// mayDescribe reports whether a response with a status may show the cluster's revision and leader. Nobody without a valid token
// learns them.
func (x *exchange) mayDescribe(status int) bool {
	return x.call.Authenticated() && status != http.StatusUnauthorized
}

// bearer returns the token of a request, or "" if it has none.
func bearer(authorization []string) string {
	if len(authorization) != 1 {
		return ""
	}
	v := strings.TrimSpace(authorization[0])
	end := strings.IndexAny(v, " \t")
	if end < 0 || !strings.EqualFold(v[:end], "Bearer") {
		return ""
	}
	return input.Secret(v[end:])
}
