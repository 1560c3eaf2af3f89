package wire

import (
	"cmp"
	"net/http"
	"strconv"

	"github.com/settkv/sett/kv"
)

// codes maps each code to its HTTP status and title.
var codes = []struct {
	code   kv.Code
	status int
	title  string
}{
	{kv.CodeInvalidArgument, http.StatusBadRequest, "Invalid argument"},
	{kv.CodeUnauthenticated, http.StatusUnauthorized, "Unauthenticated"},
	{kv.CodeForbidden, http.StatusForbidden, "Forbidden"},
	{kv.CodeNotFound, http.StatusNotFound, "Not found"},
	{kv.CodeMethodNotAllowed, http.StatusMethodNotAllowed, "Method not allowed"},
	{kv.CodeConflict, http.StatusConflict, "Conflict"},
	{kv.CodeStandby, http.StatusConflict, "Standby"},
	{kv.CodeCompacted, http.StatusGone, "History compacted"},
	{kv.CodePreconditionFailed, http.StatusPreconditionFailed, "Precondition failed"},
	{kv.CodeTooLarge, http.StatusRequestEntityTooLarge, "Too large"},
	{kv.CodeOverloaded, http.StatusTooManyRequests, "Overloaded"},
	{kv.CodeTimeout, http.StatusGatewayTimeout, "Timeout"},
	{kv.CodeOutcomeUnknown, http.StatusGatewayTimeout, "Outcome unknown"},
	{kv.CodeNotReady, http.StatusServiceUnavailable, "Not ready"},
	{kv.CodeNoLeader, http.StatusServiceUnavailable, "No leader"},
	{kv.CodeDiskFull, http.StatusInsufficientStorage, "Disk full"},
	{kv.CodeQuotaExceeded, http.StatusInsufficientStorage, "Quota exceeded"},
	{kv.CodeInternal, http.StatusInternalServerError, "Internal error"},
	{kv.CodeCorruption, http.StatusInternalServerError, "Corruption"},
}

// ProblemType is the media type of a Problem.
const ProblemType = "application/problem+json"

// Problem is the body of every error (RFC 9457). The pointer fields are set only for some codes. A Hint without
// a HintText stands for the whole Detail.
type Problem struct {
	Type            string       `json:"type"`
	Title           string       `json:"title"`
	Status          int          `json:"status"`
	Detail          string       `json:"detail,omitzero"`
	Instance        string       `json:"instance,omitzero"`
	Code            kv.Code      `json:"code"`
	Reason          kv.Reason    `json:"reason,omitzero"`
	Outcome         kv.Outcome   `json:"outcome,omitzero"`
	RequestID       string       `json:"request_id,omitzero"`
	Leader          string       `json:"leader,omitzero"`
	CurrentRevision *kv.Revision `json:"current_revision,omitzero"`
	OldestRevision  *kv.Revision `json:"oldest_revision,omitzero"`
	RestoredAt      kv.Revision  `json:"restored_at,omitzero"`
	Line            uint64       `json:"line,omitzero"`
	Applied         *uint64      `json:"applied,omitzero"`
	Hint            kv.Hint      `json:"hint,omitzero"`
	HintText        string       `json:"hint_text,omitzero"`
	Param           string       `json:"param,omitzero"`
}

// NewProblem returns the problem for a client that describes e. The caller sets Instance, RequestID, Line and
// Applied.
func NewProblem(e *kv.Error) *Problem {
	p := &Problem{
		Type: "urn:sett:problem:" + string(e.Code), Title: "Internal error", Status: http.StatusInternalServerError,
		Detail: e.Msg, Code: e.Code, Reason: e.Reason, Outcome: e.Outcome, Leader: e.Leader,
		Hint: e.Hint, HintText: e.HintText, Param: e.Param,
	}
	if p.HintText == p.Detail {
		p.HintText = ""
	}
	for _, row := range codes {
		if row.code == e.Code {
			p.Status, p.Title = row.status, row.title
		}
	}
	switch e.Code {
	case kv.CodePreconditionFailed:
		p.CurrentRevision = &e.CurrentRevision
	case kv.CodeCompacted:
		p.OldestRevision, p.RestoredAt = &e.OldestRevision, e.RestoredAt
	}
	return p
}

// Err returns the error that p describes. It lacks the wrapped error, which is not sent.
func (p *Problem) Err() *kv.Error {
	e := &kv.Error{
		Code: p.Code, Reason: p.Reason, Outcome: p.Outcome, Msg: cmp.Or(p.Detail, p.Title), Leader: p.Leader,
		Hint: p.Hint, HintText: p.HintText, Param: p.Param, Line: p.Line, RestoredAt: p.RestoredAt,
	}
	if e.Hint != "" {
		e.HintText = cmp.Or(e.HintText, p.Detail)
	}
	if p.CurrentRevision != nil {
		e.CurrentRevision = *p.CurrentRevision
	}
	if p.OldestRevision != nil {
		e.OldestRevision = *p.OldestRevision
	}
	if p.Applied != nil {
		e.Applied = *p.Applied
	}
	return e
}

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
const NoSuchResource = "there is no such resource; the API is described in docs/reference/api.md"

// AtLine returns the start of the detail of a problem with line n of a bulk load.
func AtLine(n uint64) string { return "line " + strconv.FormatUint(n, 10) + ": " }
