package httpapi

import (
	"net/http"
	"slices"
)

// trustedOrigin reports whether a browser sent the request for a page of one of Config.CORSOrigins.
func (x *exchange) trustedOrigin() bool {
	return slices.Contains(x.s.cfg.CORSOrigins, x.r.Header.Get("Origin"))
}

// shareAnswer adds the headers that let a page of a trusted origin read the answer.
func (x *exchange) shareAnswer(h http.Header) {
	if len(x.s.cfg.CORSOrigins) == 0 {
		return
	}
	h.Add("Vary", "Origin")
	if x.trustedOrigin() {
		h.Set("Access-Control-Allow-Origin", x.r.Header.Get("Origin"))
		h.Set("Access-Control-Expose-Headers", "*")
	}
}

// preflight answers the request if it is a preflight of a trusted origin, and reports whether it did. Browsers send no
// token with a preflight.
func (x *exchange) preflight() bool {
	if x.r.Method != http.MethodOptions || x.r.Header.Get("Access-Control-Request-Method") == "" || x.body.unread() || !x.trustedOrigin() {
		return false
	}
	h := x.Header()
	h.Set("Access-Control-Allow-Methods", "GET, HEAD, PUT, POST, DELETE")
	h.Set("Access-Control-Allow-Headers", "*, Authorization") // * excludes Authorization
	h.Set("Access-Control-Max-Age", "600")
	x.WriteHeader(http.StatusNoContent)
	return true
}
