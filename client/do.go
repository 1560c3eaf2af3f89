package client

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/settkv/sett/kv"
)

// request is one call of the API, independent of the endpoint.
type request struct {
	method string
	// path is decoded. rawPath is percent-encoded, or "" if it equals path.
	path, rawPath string
	query         url.Values
	header        http.Header
	body          []byte
	// upload is a body that can be read only once.
	upload *upload
	// stream is true if the caller reads the body of a successful answer as a stream.
	stream bool
	// write is true if the request changes something.
	write bool
	// repeat is true if a write may be sent again after an unknown outcome: it has an
	// idempotency key, or it is an idempotent change of the cluster.
	repeat bool
	// once is the idempotency key, or "".
	once string
	// forwarded is true if the leader serves the request, so that the client tries it first.
	forwarded bool
	// untimed is true if the request gets no timeout parameter from newRequest.
	untimed bool
}

// answer is a response with its complete body.
type answer struct {
	endpoint string
	status   int
	header   http.Header
	body     []byte
	// stream replaces body for a successful answer if request.stream is set.
	stream *lineStream
}

const (
	// firstPause and longestPause bound the wait between rounds over the endpoints.
	firstPause   = 50 * time.Millisecond
	longestPause = time.Second
	// deadRounds is the number of rounds after which a call fails if no endpoint accepts a
	// connection. They take about 1.5 s. If any endpoint accepts one, the call uses its whole
	// timeout.
	deadRounds = 6
	// longestTimeout is the longest timeout that a node accepts.
	longestTimeout = 10 * time.Minute
	// maxBodyBytes bounds the body of an answer. It is more than any value or page has.
	maxBodyBytes = 256 << 20
)

// do sends r and retries it until the result is final. Its error is a *kv.Error. If the error
// came from an answer, do returns that answer too.
func (c *Client) do(ctx context.Context, r request) (*answer, error) {
	if err := r.checkKey(); err != nil {
		return nil, err
	}
	ctx, cancel := c.bounded(ctx)
	defer cancel()
	return c.doUnbounded(ctx, r)
}

// doUnbounded is like do, but does not apply Config.Timeout.
func (c *Client) doUnbounded(ctx context.Context, r request) (*answer, error) {
	pause := backoff.NewExponentialBackOff()
	pause.InitialInterval, pause.MaxInterval = firstPause, longestPause
	var last *kv.Error
	unsure := false
	// A write that was only rejected until now is not sent again if less time than needed is left. Its
	// answer could come too late, and its outcome would become unknown. The first round needs less,
	// because a node without a leader has answered late, and the next endpoint may have one.
	deadline, limited := ctx.Deadline()
	reserve := answerTime(time.Until(deadline))
	needed := reserve / 2
	for dead := 0; ; needed = reserve {
		reached := false
		for _, i := range c.order(r.forwarded) {
			late := limited && r.write && !unsure && time.Until(deadline) < needed
			if last != nil && (late || ctx.Err() != nil) {
				return nil, c.gaveUp(ctx, &r, last, unsure)
			}
			began := time.Now()
			a, try := c.try(ctx, i, &r)
			if try.err == nil {
				return a, nil
			}
			last = try.err
			reached = reached || try.sent
			if !unsure && try.sent && r.repeat && last.Outcome == kv.OutcomeUnknown {
				unsure = true
				var done context.CancelFunc
				ctx, done = context.WithDeadline(ctx, began.Add(onceBudget))
				defer done()
			}
			if !try.again {
				return a, settle(last, &r, unsure)
			}
			c.forget(i)
		}
		if dead++; reached || unsure {
			dead = 0
		}
		if dead == deadRounds {
			return nil, last
		}
		wait := pause.NextBackOff()
		if last.Code == kv.CodeOverloaded {
			wait = max(wait, last.RetryAfter)
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
}

// bounded returns ctx, with Config.Timeout if it has no deadline.
func (c *Client) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, c.timeout)
}

// gaveUp returns the error of a call whose context ended. last is the error of the last attempt.
func (c *Client) gaveUp(ctx context.Context, r *request, last *kv.Error, unsure bool) error {
	if unsure {
		return settle(last, r, true)
	}
	if errors.Is(context.Cause(ctx), context.Canceled) {
		e := kv.Errorf(kv.CodeTimeout, "canceled by the caller")
		if r.write {
			e.Outcome = kv.OutcomeNotApplied
		}
		e.Err = ctx.Err()
		return e
	}
	return last
}

// retriable reports whether a request that was sent and failed with e may be sent again.
//
// Invariant (no blind repetition): after an unknown outcome, only a write with an idempotency
// key or an idempotent write is sent again. Any other write could be applied twice.
func retriable(e *kv.Error, r *request) bool {
	if r.upload != nil && r.upload.begun() {
		return false
	}
	if r.write && e.Outcome == kv.OutcomeUnknown {
		return r.repeat
	}
	if r.write && e.Outcome != kv.OutcomeNotApplied {
		return false
	}
	switch e.Code {
	case kv.CodeNoLeader, kv.CodeNotReady, kv.CodeOverloaded:
		return true
	}
	return false
}

// verdict is the result of one attempt.
type verdict struct {
	err *kv.Error
	// sent is true if some of the request may have left this machine.
	sent bool
	// again is true if the request may be sent again.
	again bool
}

// shortestTry is the shortest time that try gives an attempt when it divides the time left.
const shortestTry = 2 * time.Second

// try makes one attempt of a call that ends with ctx. If the request is safe to repeat, the
// attempt gets half of the time left, so that a node that hangs does not use all of it.
func (c *Client) try(ctx context.Context, i int, r *request) (*answer, verdict) {
	tryCtx, short := ctx, false
	if deadline, ok := ctx.Deadline(); ok && len(c.endpoints) > 1 && r.upload == nil && (!r.write || r.repeat) {
		if left := time.Until(deadline); left > 2*shortestTry {
			var cancel context.CancelFunc
			tryCtx, cancel = context.WithTimeout(ctx, left/2)
			defer cancel()
			short = true
		}
	}
	a, sent, err := c.attempt(tryCtx, i, r)
	if err == nil {
		return a, verdict{}
	}
	again := !sent || retriable(err, r) || short && err.Code == kv.CodeTimeout && ctx.Err() == nil
	if !again && a != nil {
		c.learn(i, a.header, r.forwarded)
	}
	return a, verdict{err: err, sent: sent, again: again}
}

// attempt sends r to endpoint i once. sent is false if nothing left this machine; then nothing
// was applied.
func (c *Client) attempt(ctx context.Context, i int, r *request) (a *answer, sent bool, e *kv.Error) {
	// ctx bounds only the start of a stream, so the request has a context of its own.
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	unhook := context.AfterFunc(ctx, cancel)
	defer func() {
		if unhook(); a == nil || a.stream == nil {
			cancel()
		}
	}()
	req, err := c.newRequest(ctx, i, r)
	if err != nil {
		// Nothing was sent. sent is true all the same, because other endpoints would fail too.
		return nil, true, kv.NotApplied(kv.CodeInvalidArgument, "%v", err)
	}
	endpoint := c.endpoints[i].String()
	var connected atomic.Bool
	req = req.WithContext(httptrace.WithClientTrace(life, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	}))
	resp, err := c.http.Do(req)
	if err == nil {
		a = &answer{endpoint: endpoint, status: resp.StatusCode, header: resp.Header}
		if r.stream && success(a.status) {
			a.stream = &lineStream{index: i, endpoint: endpoint, lines: newLineReader(resp.Body), body: resp.Body, cancel: cancel}
		} else {
			a.body, err = io.ReadAll(io.LimitReader(resp.Body, maxBodyBytes))
			resp.Body.Close()
		}
	}
	if err != nil {
		if cause := ctx.Err(); cause != nil {
			err = cause // ctx ended and canceled life
		}
		sent := connected.Load() && !refusedCertificate(err) && !closedAtOnce(err)
		return nil, sent, transportError(endpoint, r, sent, err)
	}
	if success(a.status) {
		c.learn(i, a.header, r.forwarded)
		return a, true, nil
	}
	return a, true, answerError(a, r.write)
}

// refusedCertificate reports whether the node has ended the TLS handshake because of the client's certificate, and so has read
// no request. With TLS 1.3, a client learns that only after it has begun to send.
func refusedCertificate(err error) bool {
	// The alerts of RFC 8446: bad, unsupported, revoked, expired and unknown certificate, unknown authority, certificate required.
	alerts := []tls.AlertError{42, 43, 44, 45, 46, 48, 116}
	var op *net.OpError
	// crypto/tls doesn't export the type of an alert that it has received, so only the texts can be compared.
	return errors.As(err, &op) && slices.ContainsFunc(alerts, func(a tls.AlertError) bool { return a.Error() == op.Err.Error() })
}

// closedAtOnce reports whether a connection of HTTP/2 ended before its first request. net/http doesn't export that error, and
// drops its cause.
func closedAtOnce(err error) bool {
	return strings.HasSuffix(err.Error(), "http2: client conn could not be established")
}

func success(status int) bool { return status >= 200 && status < 300 }

// transportError returns the error of a request without a complete answer.
func transportError(endpoint string, r *request, sent bool, err error) *kv.Error {
	// Drop the method and the URL, which don't help the caller.
	var ue *url.Error
	if errors.As(err, &ue) {
		err = ue.Err
	}
	var e *kv.Error
	switch {
	case !sent:
		advice := "check that the node runs and the endpoint is right"
		if closedAtOnce(err) {
			advice = "the node may have refused the client certificate; its log says why"
		} else if refusedCertificate(err) {
			advice = "use a valid client certificate of the node's tls-client-ca"
		}
		e = kv.Errorf(kv.CodeNotReady, "cannot connect to %s: %v: %s", endpoint, reason(err), advice)
		if r.write {
			e.Outcome = kv.OutcomeNotApplied
		}
	case r.write:
		e = kv.Unknown(nil, "no answer from %s: %v: read back to see whether the write was applied", endpoint, reason(err))
	case errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled):
		e = kv.Errorf(kv.CodeTimeout, "no answer from %s in time: try again, or allow more time", endpoint)
	default:
		// The answer of a read was lost. With CodeNotReady the client tries another endpoint.
		e = kv.Errorf(kv.CodeNotReady, "no answer from %s: %v", endpoint, reason(err))
	}
	e.Err = err
	return e
}

// reason returns a short text for err that fits into the middle of a message.
func reason(err error) string {
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return "timed out"
	case errors.Is(err, context.Canceled):
		return "canceled"
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return "the connection was closed early"
	}
	return err.Error()
}

func (c *Client) newRequest(ctx context.Context, i int, r *request) (*http.Request, error) {
	base := c.endpoints[i]
	u := *base
	u.Path = base.Path + r.path
	if r.rawPath != "" {
		u.RawPath = base.EscapedPath() + r.rawPath
	}
	query := url.Values{}
	for k, v := range r.query {
		query[k] = v
	}
	if !r.untimed {
		query.Set("timeout", serverTimeout(ctx).String())
	}
	u.RawQuery = query.Encode()
	var body io.Reader
	if r.body != nil {
		body = bytes.NewReader(r.body)
	}
	if r.upload != nil {
		body = r.upload
	}
	req, err := http.NewRequestWithContext(ctx, r.method, u.String(), body)
	if err != nil {
		return nil, fmt.Errorf("make the request: %w", err)
	}
	for k, v := range r.header {
		req.Header[k] = v
	}
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	return req, nil
}

// answerTime returns the part of the time left that is reserved for an answer to arrive.
func answerTime(left time.Duration) time.Duration { return min(left/4, 250*time.Millisecond) }

// serverTimeout returns a timeout for the server that is a little shorter than the time left in
// ctx. So the server's own answer arrives in time and tells whether a write was applied.
func serverTimeout(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return DefaultTimeout
	}
	left := time.Until(deadline)
	left -= answerTime(left)
	return min(max(left.Round(time.Millisecond), time.Millisecond), longestTimeout)
}
