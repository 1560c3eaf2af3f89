package gate

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/httpapi/listener"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// NoRoute is the Route of a request for an operation that the front end doesn't have.
const NoRoute = "none"

// Operation describes something that a front end offers. Only Route is required.
type Operation struct {
	// Route and Method name the operation in logs.
	Route, Method string
	// Open operations need no token and get no Session. A Probe is an open one that is never limited or rejected.
	Open, Probe bool
	// Reserved operations are admitted beyond the limit of calls in flight. An administrator must reach a node whose
	// clients all wait for a leader.
	Reserved bool
	// A Write is audited, and its errors have an outcome. Permission is one on the cluster that Admit requires. The methods of
	// Session need none of these three: they matter for a call that fails earlier, or that the front end serves itself.
	Write, Audited bool
	Permission     kv.Permission
}

// Request says who calls, from where, and which operation. The fields after Token are optional.
type Request struct {
	Operation
	ID     string // for logs
	Remote string // the client's address, with or without a port
	Token  string
	// Certificate is the name in the client's verified certificate. Without a Token it stands for the token of that name.
	Certificate string
	// Proxy is the address of the connection if the gate Trusts it. Remote is then the client that the proxy has named.
	Proxy string
	// Relayed is set if any proxy names another machine as the origin of the request.
	Relayed bool
	// Host is the host that the request names, with or without a port. It is empty if no browser can send the request.
	Host string
	// Rejection is the front end's own reason not to admit the call. Admit sets it for a call that is out of Reach.
	Rejection error
	// Impatient is set if the node has no memory in which the call could wait for a slot.
	Impatient bool
	// Conn counts the call while it waits, if it is a connection of HTTP/2.
	Conn *listener.Conn
	// Metered is set if the front end calls Grow, Received and Sending as bytes cross the wire, which is earlier and more exact.
	// Otherwise the Session calls them for keys and values. The Timeout of a Metered call counts from its Start.
	Metered bool
	// Path is the request's target for the slow log, and Target returns it for the audit log. Without them the logs have the
	// Session's arguments.
	Path   string
	Target func() (target, query string)
	// Success is the status of a successful call in the front end's protocol.
	Success int
	// Parent is the client's place in a trace, and Within the call that this one is a part of.
	Parent *TraceContext
	Within *Call
}

// Call is one request, from Begin to End. A front end that carries many watches on one stream begins a call for each. One
// goroutine at a time may use it, except that another may call Grow and Received during an upload.
type Call struct {
	Request
	Start time.Time
	// Timeout bounds each operation whose context has no deadline, and each part of a bulk load or a paged delete.
	Timeout time.Duration
	// Hold is the memory of the response. It is valid once the caller is authenticated.
	Hold budget.Hold
	// The Session sets Trace, the Revision at which its result is valid (0 if unknown), and Replayed if the result is that of an
	// earlier request with the same idempotency key.
	Trace    request.Trace
	Revision kv.Revision
	Replayed bool

	g       *Gate
	ctx     context.Context  // ends when the client is gone
	replica *replica.Session // nil without a valid token
	ops     Operations       // replica, or its wrapper from Faults
	names   []string         // of the clients whose limits the call counts for
	slot    budget.Grant     // among the calls in flight
	memory  budget.Grant     // of the request
	cleanup []func()
	in, out flow
	record  record
	span    Span         // nil unless the call is traced
	carries bool         // see Carry
	about   replica.Call // what the replica learns about the call

	waitBytes int64 // its part of listener.Waits
}

// Begin begins a call. ctx ends when the client is gone; it has no timeout. The caller must call End.
func (g *Gate) Begin(ctx context.Context, r Request) *Call {
	return g.BeginIn(ctx, new(Call), r)
}

// BeginIn is Begin in the memory of c, which must be new or have ended. It returns c.
func (g *Gate) BeginIn(ctx context.Context, c *Call, r Request) *Call {
	*c = Call{Request: r, Start: time.Now(), Timeout: DefaultTimeout, g: g, ctx: ctx, memory: budget.Grant{Account: g.Budget.Requests}}
	c.about.Author.Name, c.about.Hold = Host(r.Remote), &c.Hold
	if r.Within != nil && r.Within.carries {
		c.about.Arrived = r.Within.about.Arrived
	}
	c.startSpan()
	return c
}

// Admit authenticates the caller and applies the limits, the cheapest checks first. It may wait for a slot, or because a new
// token has not reached this node yet. The Session is valid only without an error, and not for an open operation.
func (c *Call) Admit() (Session, error) {
	if err := c.admitCall(); err != nil || c.Open || c.Probe {
		return Session{}, c.settle(err)
	}
	return Session{c}, nil
}

func (c *Call) admitCall() error {
	g := c.g
	denied := c.login(wait.Never) // probes never wait, and other calls only once they have a slot
	if c.Probe {
		return nil
	}
	if err := cmp.Or(c.Rejection, g.cfg.Store.Absent()); err != nil {
		return err
	}
	// Unauthenticated clients, who may be guessing tokens, count for their address too.
	c.names = []string{addressOf(c.Remote)}
	if c.Proxy != "" { // the call counts as a connection of its client
		release, err := g.openConn(c.Remote)
		if err != nil {
			return err
		}
		c.cleanup = append(c.cleanup, release)
	}
	if err := g.clients.begin(c.names); err != nil || c.Open {
		return err
	}
	if err := c.takeSlot(); err != nil {
		return err
	}
	ctx := c.ctx
	if denied != nil || c.Permission != "" { // other calls don't wait here, and need no timer
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, c.Start.Add(DefaultTimeout))
		defer cancel()
	}
	if denied != nil {
		if err := c.beforeLogin(ctx, c.login); err != nil {
			return err
		}
	}
	if name := c.ops.Caller(); name != "" {
		c.names = append(c.names, "token "+name)
		if err := g.clients.begin(c.names[1:]); err != nil {
			return err
		}
	}
	if c.Permission == "" {
		return nil
	}
	return c.ops.May(ctx, c.Permission)
}

// takeSlot counts the call among those in flight. Unauthenticated calls don't wait for a slot, and Reserved ones have
// spare ones. The limits of connections and of their streams bound the calls that wait.
func (c *Call) takeSlot() error {
	c.slot = budget.Grant{Account: c.g.Calls, Token: c.memory.Token}
	if c.Reserved {
		c.slot.Spare = reservedCalls
	}
	if err := c.countInCrowd(); err != nil {
		return err
	}
	if c.Reserved || c.Impatient || !c.Authenticated() {
		return c.slot.Grow(1)
	}
	return c.await(&c.slot, 1)
}

func (c *Call) login(ctx context.Context) error {
	login, credential := c.g.cfg.Login, c.Token
	if c.Token == "" && c.Certificate != "" {
		login, credential = c.g.cfg.LoginByName, c.Certificate
	}
	session, err := login(ctx, credential)
	ops := Operations(session)
	if wrap := c.g.cfg.Faults.Wrap; wrap != nil && err == nil {
		ops = wrap(session)
	}
	if out := c.g.cfg.Reach.check(&c.Request, err == nil && ops.Caller() == ""); out != nil {
		c.Rejection = out
		return out
	}
	if err == nil {
		c.replica, c.ops = session, ops
		c.memory.Token, c.Hold = ops.Caller(), c.g.Budget.Hold(ops.Caller())
		c.Hold.Within(c.ctx)
	}
	return err
}

// beforeLogin runs f, which may wait, for a caller whose token this node doesn't know. Without a leader such calls wait
// long, so they may take only some of the slots. Otherwise unauthenticated clients could keep everybody else out.
func (c *Call) beforeLogin(ctx context.Context, f func(context.Context) error) error {
	select {
	case c.g.logins <- struct{}{}:
		defer func() { <-c.g.logins }()
		return f(ctx)
	default:
		return budget.Overloaded()
	}
}

// Authenticated reports whether the caller had a valid token at the login, or needed none.
func (c *Call) Authenticated() bool { return c.replica != nil }

// HasToken reports whether the cluster required a token of the authenticated caller.
func (c *Call) HasToken() bool { return c.ops.Caller() != "" }

// TokenErr returns an error if the caller's token has ended since the login.
func (c *Call) TokenErr() error {
	if c.replica == nil {
		return nil
	}
	return c.ops.Err()
}

// Explain converts err to the error that the client gets. A failed write has an unknown outcome unless it was certainly not
// applied. A read has no outcome.
func (c *Call) Explain(err error) *kv.Error {
	e := *kv.AsError(err)
	if !errors.As(err, new(*kv.Error)) && (errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)) {
		e.Code = kv.CodeTimeout
		e.Restate("the request did not finish within its timeout; retry it, or give it a longer timeout")
	}
	if !c.Write {
		e.Outcome = kv.OutcomeNone
		if e.Code == kv.CodeOutcomeUnknown {
			e.Code = kv.CodeTimeout
		}
		return &e
	}
	switch e.Code {
	case kv.CodeInternal, kv.CodeCorruption, kv.CodeTimeout, kv.CodeOutcomeUnknown:
		e.Outcome = cmp.Or(e.Outcome, kv.OutcomeUnknown)
	default:
		e.Outcome = cmp.Or(e.Outcome, kv.OutcomeNotApplied)
	}
	if e.Code == kv.CodeTimeout && e.Outcome == kv.OutcomeUnknown {
		e.Code = kv.CodeOutcomeUnknown
		return e.Restate("the write was proposed, and it is not known whether it was applied; read the key before you retry")
	}
	return &e
}

// settle notes err, which may be nil, as the call's result so far, and returns it as Explain does.
func (c *Call) settle(err error) error {
	if err == nil {
		c.record.status, c.record.failure = c.Success, nil
		return nil
	}
	c.record.status, c.record.failure = 0, c.Explain(err)
	return c.record.failure
}

// Report writes the audit record at once, with the front end's status and error, which is nil for a success. A front end calls it
// if it sends its response before End, because a client can delay that. A failed call gives up its slot.
func (c *Call) Report(status int, failure *kv.Error) {
	c.record.status, c.record.failure = status, failure
	if c.span != nil {
		c.span.Respond()
	}
	c.audit()
	if failure != nil {
		c.slot.Release()
	}
}

// End writes the audit record unless Report has, returns all that the call holds, and logs it if it was slow.
func (c *Call) End() {
	c.audit()
	c.noteSent(0, true)
	for _, f := range c.cleanup {
		f()
	}
	c.slot.Release()
	c.memory.Release()
	c.Hold.Release()
	c.freeWaiting()
	if c.span != nil {
		c.span.End(c.record.status, c.record.failure)
	}
	took, limit := time.Since(c.Start), c.g.cfg.SlowRequest
	c.g.activity.count(c, took)
	if limit <= 0 || took <= limit || c.record.waits || c.in.paced || c.out.paced { // streams take as long as their clients want
		return
	}
	if ok, others := c.g.slow.Count(""); ok {
		t := &c.Trace
		c.g.cfg.Logger.Warn("slow request", "request_id", c.ID, "method", c.Method, "path", cmp.Or(c.Path, c.Route), "status", c.record.status, "took", took,
			"forward", t.Forward, "queue", t.Queue, "replicate", t.Replicate, "apply", t.Apply, "read", t.Read, "remote", c.Remote, "others", others)
	}
}
