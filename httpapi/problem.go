package httpapi

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// retryAfterDefault is the Retry-After of a 429 or 503 whose error names none.
const retryAfterDefault = time.Second

// rangeError reports a Range header that can't be satisfied. It is the only error whose status (416) doesn't follow from
// its code, because RFC 9110 defines the status.
type rangeError struct{ size int }

func (e *rangeError) Error() string { return "range not satisfiable" }

// methodError reports a method that the route does not support.
type methodError struct{ allow string }

func (e *methodError) Error() string { return "method not allowed" }

// loadError is the error that ended a bulk load, with the progress of the load.
type loadError struct {
	err     error
	line    uint64 // number of the bad line, from 1; 0 if no line is bad
	applied uint64 // lines that were applied
}

func (e *loadError) Error() string { return e.err.Error() }
func (e *loadError) Unwrap() error { return e.err }

// maxInstanceBytes bounds the part of the path that an error repeats.
const maxInstanceBytes = 512

// normalise converts err to the kv.Error that the client gets.
//
// Invariant (honest outcome): a write is reported as not applied only if that is certain. Every other failed write has an
// unknown outcome, and the client must check before it retries. A read has no outcome.
func normalise(err error, write bool) *kv.Error {
	e := new(kv.Error)
	var method *methodError
	var rng *rangeError
	var known *kv.Error
	switch {
	case errors.As(err, &known):
		*e = *known
	case errors.As(err, &method):
		*e = kv.Error{Code: kv.CodeMethodNotAllowed, Msg: "this resource takes " + method.allow}
	case errors.As(err, &rng):
		*e = kv.Error{Code: kv.CodeInvalidArgument, Msg: "the range lies outside the value, which has " + strconv.Itoa(rng.size) + " bytes"}
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		*e = kv.Error{Code: kv.CodeTimeout, Msg: "the request was not finished within its timeout; try again, or give it a longer timeout parameter", Err: err}
	default:
		*e = *kv.AsError(err)
	}
	if !write {
		e.Outcome = kv.OutcomeNone
		if e.Code == kv.CodeOutcomeUnknown {
			e.Code = kv.CodeTimeout
		}
		return e
	}
	if e.Outcome == kv.OutcomeNone {
		e.Outcome = impliedOutcome(e.Code)
	}
	if e.Code == kv.CodeTimeout && e.Outcome == kv.OutcomeUnknown {
		e.Code = kv.CodeOutcomeUnknown
		e.Msg = "the write was proposed, and it is not known whether it was applied; read the key before you retry"
	}
	return e
}

// impliedOutcome returns the outcome of a failed write whose error names none.
func impliedOutcome(c kv.Code) kv.Outcome {
	switch c {
	case kv.CodeInternal, kv.CodeCorruption, kv.CodeTimeout, kv.CodeOutcomeUnknown:
		return kv.OutcomeUnknown
	}
	return kv.OutcomeNotApplied
}

// problemOf returns err in the form that is sent, and the kv.Error from which that was made.
func (x *exchange) problemOf(err error) (*wire.Problem, *kv.Error) {
	e := normalise(err, x.write)
	var load *loadError
	isLoad := errors.As(err, &load)
	if isLoad && e.Outcome != kv.OutcomeUnknown {
		e.Outcome = kv.OutcomeNone // some lines may have been applied
	}
	p := wire.NewProblem(e)
	p.Instance, p.RequestID = x.r.URL.EscapedPath(), x.id
	if isLoad {
		p.Line, p.Applied = load.line, &load.applied
	}
	if len(p.Instance) > maxInstanceBytes {
		p.Instance = p.Instance[:maxInstanceBytes]
	}
	if !x.mayTell(p.Status) {
		p.Leader = ""
	} else if p.Leader == "" {
		leader, _ := x.s.cfg.Store.Leader()
		p.Leader = leader.ID
	}
	var rng *rangeError
	if errors.As(err, &rng) {
		p.Status, p.Title = http.StatusRequestedRangeNotSatisfiable, "Range not satisfiable"
	}
	return p, e
}

// writeProblem answers with err. Only writeProblem and problemOf convert an error to a status and a body.
func (x *exchange) writeProblem(err error) {
	p, e := x.problemOf(err)
	h := x.Header()
	for _, name := range []string{"Content-Length", "Content-Encoding", "Content-Range", "Cache-Control", "Etag", "Vary", "Accept-Ranges"} {
		h.Del(name)
	}
	var rng *rangeError
	if errors.As(err, &rng) {
		h.Set("Content-Range", "bytes */"+strconv.Itoa(rng.size))
	}
	var method *methodError
	if errors.As(err, &method) {
		h.Set("Allow", method.allow)
	}
	if p.Status == http.StatusUnauthorized {
		h.Set("WWW-Authenticate", `Bearer realm="sett"`)
	}
	if p.Status == http.StatusTooManyRequests || p.Status == http.StatusServiceUnavailable {
		after := e.RetryAfter
		if after <= 0 {
			after = retryAfterDefault
		}
		h.Set("Retry-After", strconv.Itoa(int(math.Ceil(after.Seconds()))))
	}
	if x.body.unread() {
		x.refuseBody()
	}
	x.outcome = e.Outcome
	x.logProblem(e, p.Status)

	body, err := wire.Marshal(p)
	if err != nil { // strings and numbers always marshal
		body = []byte(`{}`)
	}
	h.Set("Content-Type", wire.ProblemType)
	h.Set("Content-Length", strconv.Itoa(len(body)+1))
	x.WriteHeader(p.Status)
	_, _ = x.Write(append(body, '\n'))
}

// logProblem logs an error with its cause, which is never sent. The level is ERROR if a person must act.
func (x *exchange) logProblem(e *kv.Error, status int) {
	level := slog.LevelDebug
	if e.Code == kv.CodeInternal || e.Code == kv.CodeCorruption {
		level = slog.LevelError
	}
	x.s.log.Log(context.Background(), level, "request failed",
		"request_id", x.id, "route", x.route, "method", x.r.Method, "status", status, "code", string(e.Code),
		"outcome", string(e.Outcome), "error", e)
}
