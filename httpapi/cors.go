package httpapi

import (
	"net/http"
	"slices"
)

// trustedOrigin reports whether a browser sent the request for a page of one of Config.CORSOrigins.
func (x *exchange) trustedOrigin() bool { return x.s.allowsOrigin(x.r) }

func (s *Server) allowsOrigin(r *http.Request) bool {
	return slices.Contains(s.cfg.CORSOrigins, r.Header.Get("Origin"))
}

// addCORSHeaders adds the headers that let a page of a trusted origin read the response to r.
func (s *Server) addCORSHeaders(h http.Header, r *http.Request) {
	if len(s.cfg.CORSOrigins) == 0 {
		return
	}
	h.Add("Vary", "Origin")
	if s.allowsOrigin(r) {
		h.Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
		h.Set("Access-Control-Expose-Headers", "*")
	}
}

// isPreflight reports whether the request is a preflight of a trusted origin. Browsers send no token with it. Like a
// probe it is never rejected, because the page would see a forbidden origin instead of a failure that it can retry.
func (x *exchange) isPreflight() bool {
	return x.r.Method == http.MethodOptions && x.r.Header.Get("Access-Control-Request-Method") != "" && !x.body.unread() && x.trustedOrigin()
}

func (x *exchange) writePreflight() error {
	h := x.Header()
	h.Set("Access-Control-Allow-Methods", "GET, HEAD, PUT, POST, DELETE")
	h.Set("Access-Control-Allow-Headers", "*, Authorization") // * excludes Authorization
	h.Set("Access-Control-Max-Age", "600")
	return x.writeDone(nil)
}
