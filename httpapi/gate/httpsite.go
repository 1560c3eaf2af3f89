package gate

import (
	"net/http"
	"slices"

	"github.com/settkv/sett/kv"
)

// Site keeps web pages from using a node through the browsers of their visitors. It must not be copied.
type Site struct {
	// CORSOrigins are the origins whose pages may use the node.
	CORSOrigins []string

	crossOrigin http.CrossOriginProtection
}

// CheckOrigin rejects a write that a browser sends for a page of another site, unless that site is trusted.
func (s *Site) CheckOrigin(r *http.Request) error {
	if s.crossOrigin.Check(r) == nil || s.trusts(r) {
		return nil
	}
	return kv.NotApplied(kv.CodeForbidden, "a browser sent this on behalf of another site, which is not in cors-origins")
}

// trusts reports whether a browser sent r for a page of one of CORSOrigins.
func (s *Site) trusts(r *http.Request) bool {
	return slices.Contains(s.CORSOrigins, r.Header.Get("Origin"))
}

// IsPreflight reports whether r is the preflight of a trusted origin. Browsers send no token with it.
func (s *Site) IsPreflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && r.Header.Get("Access-Control-Request-Method") != "" && s.trusts(r)
}

// AddCORSHeaders adds the headers that let a page of a trusted origin read the response to r.
func (s *Site) AddCORSHeaders(h http.Header, r *http.Request) {
	if len(s.CORSOrigins) == 0 {
		return
	}
	h.Add("Vary", "Origin")
	if s.trusts(r) {
		h.Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
		h.Set("Access-Control-Expose-Headers", "*")
	}
}

// AddPreflightHeaders adds the headers with which a response to a preflight allows every request.
func AddPreflightHeaders(h http.Header) {
	h.Set("Access-Control-Allow-Methods", "GET, HEAD, PUT, POST, DELETE")
	h.Set("Access-Control-Allow-Headers", "*, Authorization") // * excludes Authorization
	h.Set("Access-Control-Max-Age", "600")
}
