package wire

import "strconv"

// The advice that a node appends to the detail of a problem, after "; ". It is in terms of HTTP. A client that hides HTTP from
// its users replaces it by means of Problem.Hint. Older clients search for these texts instead, so they don't change.
const (
	AdviceToken      = "send the token as Authorization: Bearer TOKEN"
	AdviceRetryAfter = "Retry-After has the seconds to wait"
	AdviceReadiness  = "see /readyz?verbose"
	AdviceSameKey    = "a retry with the same Idempotency-Key is safe"
	AdviceTimeout    = "the query parameter timeout sets the time limit"
	AdvicePages      = "DELETE /v1/kv with atomic=0 deletes a range in pages"
)

// NoSuchResource is the detail of the problem for a path that a node has no route for.
const NoSuchResource = "there is no such resource; the API is described in docs/api.md"

// AtLine returns the start of the detail of a problem with line n of a bulk load.
func AtLine(n uint64) string { return "line " + strconv.FormatUint(n, 10) + ": " }
