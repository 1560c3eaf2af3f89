package httpapi

import "net/http"

// isPreflight reports whether the request is a preflight of a trusted origin. Browsers send no token with it. Like a
// probe it is never rejected, because the page would see a forbidden origin instead of a failure that it can retry.
func (x *exchange) isPreflight() bool {
	return x.r.Method == http.MethodOptions && x.r.Header.Get("Access-Control-Request-Method") != "" && !x.body.unread() && x.s.site.Trusts(x.r)
}
