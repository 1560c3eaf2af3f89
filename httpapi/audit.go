package httpapi

import (
	"net/url"
	"slices"
	"strings"

	"github.com/settkv/sett/httpapi/gate"
)

// auditTarget returns the path and the query for the audit log. The query has only parameters that the route knows: others
// could be anything, a token for example.
func (x *exchange) auditTarget() (target, query string) {
	if x.call.Route == gate.NoRoute { // the path could be anything, too
		return "", ""
	}
	p := x.params
	if raw := x.r.URL.RawQuery; p == nil && len(raw) <= maxInstanceBytes { // the request was rejected before its query was parsed
		p, _ = parseParams(nil, raw, x.allowed)
	}
	var pairs []string
	for _, q := range p {
		name, v := q.name, q.value
		if slices.Contains([]string{"key", "prefix", "start", "end", "after", "match", "id"}, name) {
			v = x.s.gate.Conceal(v)
		}
		pairs = append(pairs, name+"="+querySeparators.Replace(gate.EscapeKey(v)))
	}
	return x.auditPath(), strings.Join(pairs, "&")
}

// querySeparators escapes the characters that have a meaning in a query, but none in a path.
var querySeparators = strings.NewReplacer("&", "%26", "+", "%2B")

// auditPath returns the path in one spelling, however the client has escaped it.
func (x *exchange) auditPath() string {
	if around, ok := namePaths[x.call.Route]; ok { // the name is a key, or the beginning of one
		return around.prefix + gate.EscapeKey(x.s.gate.Conceal(x.pathName())) + around.suffix
	}
	segments := strings.Split(x.call.Path, "/")
	for i, s := range segments {
		segments[i] = url.PathEscape(unescape(s))
	}
	return strings.Join(segments, "/")
}
