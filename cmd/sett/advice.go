package main

import (
	"regexp"
	"strings"

	"github.com/settkv/sett/wire"
)

// ownAdvice replaces the advice of nodes, which is in terms of HTTP, and that of package client, which is in terms of Go, by advice
// in terms of flags and variables. Older nodes send the same texts.
var ownAdvice = strings.NewReplacer(
	wire.AdviceToken, "set SETT_TOKEN, or give it with --token",
	"; "+wire.AdviceRetryAfter, "; wait a moment before you retry",
	wire.AdviceReadiness, "sett status shows the state of each node",
	wire.AdviceSameKey, "a retry is safe if both runs have the same --idempotency-key",
	wire.AdviceTimeout, "--timeout (or SETT_TIMEOUT) sets the time limit",
	wire.AdvicePages, "sett del --prefix with --paged deletes a range in pages",
	wire.NoSuchResource, "the nodes at --endpoints run an older version of sett, which lacks this command; upgrade them",
	"in pages, atomic=0)", "in pages, with --paged)",
	"a longer timeout; "+wire.AdviceTimeout, "a longer --timeout (or SETT_TIMEOUT)",
	"a longer timeout parameter", "a longer --timeout",
	"a longer timeout", "a longer --timeout",
	"try again, or allow more time", "try again, or allow more time with --timeout",
	"retry it with the idempotency key ", "retry it with --idempotency-key ",
	"retry it with the same idempotency key", "retry it with the same --idempotency-key",
	"bring the others back first, or use force", "bring the others back first; with --force the cluster stops until they are back",
	"it goes with consistency=stale", "it goes with --consistency stale",
	"more than the maximum staleness", "more than --max-staleness",
	"trust the authority that signed the node's certificate", "name the authority that signed the node's certificate with --cacert (or SETT_CACERT)",
	"use a valid client certificate of the node's tls-client-ca", "use a valid client certificate of the node's tls-client-ca, with --cert and --key",
	"may have refused the client certificate;", "may require a client certificate (--cert and --key), or have refused it;",
	"max_key_bytes, max_value_bytes, max_request_bytes", "max-key-bytes, max-value-bytes, max-request-bytes",
	"check that the node runs and the endpoint is correct", "check that the node runs, and --endpoints (or SETT_ENDPOINTS)",
	" without the header Sett-Node:", ":",
)

var (
	// badParameter and unknownParameter match the errors of a node about a query parameter.
	badParameter     = regexp.MustCompile(`^query parameter ([a-z_]+):`)
	unknownParameter = regexp.MustCompile(`^query parameter "([a-z_]+)" is not known here;.*`)
	// badField matches the error of a node about an address of sett join.
	badField = regexp.MustCompile(`^((?:raft|http)_addr) `)
)

// inOwnTerms rewrites the message of a kv.Error for the user of the command line. Each flag has the name of the parameter or field
// that it sets, with dashes for underscores.
func inOwnTerms(msg string) string {
	for pattern, text := range map[*regexp.Regexp]string{
		badParameter:     "FLAG:",
		unknownParameter: "the node runs an older version of sett, which does not support FLAG; upgrade it",
		badField:         "FLAG ",
	} {
		if m := pattern.FindStringSubmatch(msg); m != nil {
			msg = strings.Replace(text, "FLAG", "--"+strings.ReplaceAll(m[1], "_", "-"), 1) + msg[len(m[0]):]
		}
	}
	return ownAdvice.Replace(msg)
}
