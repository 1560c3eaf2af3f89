package httpapi

import (
	"net/url"
	"slices"

	"github.com/settkv/sett/internal/gate"
)

// auditTarget returns the path and the query for the audit log. The query has only parameters that the route knows: others
// could be anything, a token for example.
func (x *exchange) auditTarget() (target, query string) {
	if x.call.Route == gate.NoRoute { // the path could be anything, too
		return "", ""
	}
	target = x.call.Path
	p := x.params
	if raw := x.r.URL.RawQuery; p == nil && len(raw) <= maxInstanceBytes { // the request was rejected before its query was parsed
		p, _ = parseParams(raw, x.allowed)
	}
	if x.call.Route == routeKey {
		key, _ := pathKey(target) // the HTTP library rejects malformed paths
		if hash := x.s.gate.Conceal(key); hash != key {
			target = keyPrefix + hash
		}
	}
	values := url.Values{}
	for name, v := range p {
		if slices.Contains([]string{"key", "prefix", "start", "end", "after"}, name) {
			v = x.s.gate.Conceal(v)
		}
		values.Set(name, v)
	}
	return target, values.Encode()
}
