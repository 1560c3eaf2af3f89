package client

import (
	"time"

	"github.com/settkv/sett/kv"
)

const (
	headerIdempotencyKey = "Idempotency-Key"
	headerReplayed       = "Sett-Replayed"
)

// onceBudget is the longest time for which a write is retried after an attempt with an unknown
// outcome. The cluster keeps results for kv.OnceWindow, and a repetition after that could be
// applied a second time. The margin is larger than the drift of the clocks in that time.
const onceBudget = kv.OnceWindow - 2*time.Minute

// OnceOptions are the options of Pin and Unpin.
type OnceOptions struct {
	// IdempotencyKey is as in WriteOptions.
	IdempotencyKey string
}

func replayed(a *response) bool { return a != nil && a.header.Get(headerReplayed) == "true" }

// finalError returns the error to report for a request whose last attempt failed with e. unknown is
// true if the outcome of any attempt is unknown.
func finalError(e *kv.Error, r *request, unknown bool) *kv.Error {
	switch {
	case !unknown:
		return e
	case e.Code.FromStateMachine() && r.once == "":
		// Without a key the error holds only for the last attempt.
		last := *e
		last.Outcome = kv.OutcomeUnknown
		return &last
	case e.Code.FromStateMachine() && e.Outcome != kv.OutcomeUnknown:
		return e
	}
	text := "the write may have been applied and its response was lost"
	if e.Msg != "" {
		text += " (last: " + withoutHint(e) + ")"
	}
	u := kv.Unknown(e.Err, "%s: retry it, which is safe", text)
	if r.once != "" {
		const advice = "retry it with the idempotency key"
		u = kv.Unknown(e.Err, "%s: %s %s within 10 minutes to get its result", text, advice, r.once).Mark(kv.HintGetResult, advice)
	}
	u.Leader = e.Leader
	return u
}
