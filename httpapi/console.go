package httpapi

import (
	"context"
	"net/http"
	"strings"

	"github.com/gorilla/mux"

	"github.com/settkv/sett/httpapi/console"
)

const (
	consolePrefix = "/console/"
	// Responses of this route don't ask an unauthenticated client to close its connection, because Chromium then fails the
	// requests for modules that it is about to send. The connection's bound on memory still holds.
	routeConsoleFile = "console"
)

// routeConsole adds the console's pages to r. They are no part of the API, and need no token because they hold no data.
func (s *Server) routeConsole(r *mux.Router) {
	page := func(h handler) http.Handler {
		return s.serveRoute(route{name: routeConsoleFile, open: true, methods: map[string]endpoint{http.MethodGet: {handle: h}, http.MethodHead: {handle: h}}})
	}
	r.PathPrefix(consolePrefix).Handler(page(getConsoleFile))
	r.Path("/console").Handler(page(redirectToConsole))
	r.Path("/").MatcherFunc(isNavigation).Handler(page(redirectToConsole))
}

// isNavigation reports whether a browser wants to show the response as a page. text/html alone doesn't tell, because Java's
// client lists it too.
func isNavigation(r *http.Request, _ *mux.RouteMatch) bool {
	accept := r.Header.Values("Accept")
	return r.Method == http.MethodGet && weigh(accept, "text/html").match == byName && weigh(accept, "application/xhtml+xml").match == byName
}

// redirectToConsole sends a relative location, which also holds behind a proxy that serves the node under a path.
func redirectToConsole(_ context.Context, x *exchange) error {
	x.Header().Set("Location", "console/")
	return x.writeBytes(http.StatusFound, "", nil)
}

func getConsoleFile(_ context.Context, x *exchange) error {
	content, contentType, ok := console.File(strings.TrimPrefix(x.call.Path, consolePrefix))
	if !ok {
		return errNoRoute()
	}
	x.Header().Set("Content-Security-Policy", console.Policy)
	x.Header().Set("Cross-Origin-Opener-Policy", "same-origin")
	return x.writeBytes(http.StatusOK, contentType, content)
}
