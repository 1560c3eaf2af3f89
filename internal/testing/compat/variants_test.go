package compat

import (
	"net/http"
	"slices"
	"strings"
)

var (
	oddHeaders = []string{
		"If-Match: *", `If-Match: "1"`, `If-Match: "1", W/"2"`, "If-None-Match: *", `If-None-Match: "1"`, "If-None-Match: 1",
		"If-Modified-Since: Fri, 01 Mar 2002 14:00:00 GMT", "If-Unmodified-Since: Fri, 01 Mar 2002 14:00:00 GMT",
		"Range: bytes=0-0", "Accept: application/json", "Accept: application/x-ndjson", "Accept: text/html,*/*;q=0.8",
		"Content-Type: application/json; charset=utf-8", "Content-Type: application/x-www-form-urlencoded",
		"Content-Encoding: identity", "Cache-Control: no-cache", "Origin: http://other.example",
		"Authorization: Bearer unknown", "Idempotency-Key: odd", "Sett-Request-Id: mine", "Traceparent: odd",
	}
	oddQueries = []string{"", "unknown=1", "timeout=1m", "timeout=x", "timing=1", "redirect=1", "numbered=1"}
	oddValues  = []string{"", "0", "2", "-1", "true", "x", "1h"}
	// timed has the parameters for which a small number would make the result depend on the machine's speed.
	timed = []string{"ttl", "timeout", "max_staleness"}
)

// variants returns a request, and that request with each odd header and with odd values of its parameters.
func (p *player) variants(line string) []string {
	m := requestLine.FindStringSubmatch(line)
	method, rest := m[1], m[3]
	path, query, _ := strings.Cut(m[2], "?")
	all := []string{line, "OPTIONS " + m[2]}
	if method == http.MethodGet {
		all = append(all, "HEAD "+m[2]+rest)
	}
	for _, header := range oddHeaders {
		all = append(all, line+" | "+header)
	}
	queries := slices.Clone(oddQueries)
	for _, name := range p.api.parameters(method, p.api.routeOf(path)) {
		for _, value := range oddValues {
			if value != "2" || !slices.Contains(timed, name) {
				queries = append(queries, name+"="+value)
			}
		}
	}
	for _, odd := range queries {
		name, _, _ := strings.Cut(odd, "=")
		if name == "timeout" && strings.Contains(query, name) { // the script keeps the request from waiting
			continue
		}
		replaced := func(pair string) bool { return pair == "" || strings.HasPrefix(pair, name+"=") }
		pairs := append(slices.DeleteFunc(strings.Split(query, "&"), replaced), odd)
		all = append(all, method+" "+path+"?"+strings.Join(pairs, "&")+rest)
	}
	return all
}

// routeOf returns the longest path of the description that matches path.
func (api openAPI) routeOf(path string) (route string) {
	for pattern := range api.object(api.root["paths"]) {
		ends := placeholder.Split(pattern, 2)
		matches := len(ends) == 2 && strings.HasPrefix(path, ends[0]) && strings.HasSuffix(path, ends[1])
		if (matches || pattern == path) && len(pattern) > len(route) {
			route = pattern
		}
	}
	return route
}

// parameters returns the names of an operation's own query parameters.
func (api openAPI) parameters(method, route string) (names []string) {
	operation := api.object(api.object(api.root["paths"])[route])[strings.ToLower(method)]
	list, _ := api.object(operation)["parameters"].([]any)
	for _, p := range list {
		if api.object(p)["in"] == "query" {
			names = append(names, api.object(p)["name"].(string))
		}
	}
	return names
}
