package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/internal/cli/contexts"
)

// chooseScheme completes the endpoints that have no scheme, if the user has given a CA. That implies https. But a CA in
// the environment may be meant for another cluster, so nodes that respond in plain text still get http.
func (c *connection) chooseScheme() {
	hasScheme := func(endpoint string) bool { return strings.Contains(endpoint, "://") }
	bare := slices.DeleteFunc(slices.Clone(c.endpoints), hasScheme)
	if c.profile.CACert == "" || len(bare) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(c.cmd.Context(), c.limit)
	defer cancel()
	scheme := "https://"
	if (contexts.Probe{Trust: c.trust, Retry: !c.triesOnce}).FindsPlainText(ctx, bare) {
		scheme = "http://"
		c.app.warnOf("the cluster has no TLS, so the CA is not used; begin the endpoints with https:// to require TLS")
	} else if ctx.Err() != nil { // the time is up, and the command only has to report why it can't connect
		c.limit = min(c.limit, time.Second)
	}
	c.endpoints = slices.Clone(c.endpoints)
	for i, endpoint := range c.endpoints {
		if !hasScheme(endpoint) {
			c.endpoints[i] = scheme + endpoint
		}
	}
	if len(c.profile.Endpoints) > 0 {
		c.profile.Endpoints = c.endpoints
	}
}
