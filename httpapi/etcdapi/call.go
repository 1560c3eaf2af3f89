package etcdapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"runtime/debug"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

const (
	// A stream that requires a leader ends after leaderChecks checks in a row without one. An election takes less time.
	leaderChecks        = 4
	leaderCheckInterval = 500 * time.Millisecond
	// openRequestBytes bounds the request of a method that needs no token.
	openRequestBytes = 16 << 10
)

// call is an admitted call of the gate.
type call struct {
	*gate.Call
	Session gate.Session
}

// exchange is one RPC, over either protocol.
type exchange struct {
	grpc.ServerStream // the protocol's
	ctx               context.Context
	method            *method
	conn              *conn
	request           gate.Request
	needsLeader       bool
	apiVersion        string // of the client
	readOnly          bool   // the request is a transaction that can't write
	call              call
	// memory admits the message that is received. keepMemory, if not nil, cancels its release at the end of the stream.
	memory     *budget.Grant
	keepMemory func() bool
	// holding counts the watches of the stream whose events take counted memory until they are sent.
	holding atomic.Int32
}

// holdsMemory implements gate.TransferConfig.Holds for the responses.
func (x *exchange) holdsMemory() bool { return x.method.Route != watchRoute || x.holding.Load() > 0 }

type exchangeKey struct{}

// newExchange describes a request. header returns the values of one of its headers, and metadata those of its
// gRPC metadata. The two differ in the gateway, where a client can also send metadata under names that proxies ignore.
func (s *Server) newExchange(m *method, c *conn, header, metadata func(name string) []string) *exchange {
	first := func(name string) string {
		if v := metadata(name); len(v) > 0 {
			return v[0]
		}
		return ""
	}
	token := cmp.Or(first(rpctypes.TokenFieldNameGRPC), first(rpctypes.TokenFieldNameSwagger))
	token = cmp.Or(gate.Bearer([]string{token}), input.Secret(token)) // etcd's clients send no scheme
	r := gate.Request{Operation: m.Operation, ID: rand.Text(), Token: token, Certificate: c.name, Success: http.StatusOK}
	r.Parent = s.gate.TraceContext(metadata)
	r.Remote, r.Proxy = gate.ClientAddress(s.gate, c.remote, header)
	r.Relayed = gate.Relayed(header)
	return &exchange{
		method: m, conn: c, request: r, needsLeader: first(rpctypes.MetadataRequireLeaderKey) == rpctypes.MetadataHasLeader,
		apiVersion: first(rpctypes.MetadataClientAPIVersionKey),
	}
}

// Context implements grpc.ServerStream.
func (x *exchange) Context() context.Context { return x.ctx }

// SendMsg implements grpc.ServerStream. It writes the audit record first, because the client can delay the response.
func (x *exchange) SendMsg(m any) error {
	if !x.method.streams {
		x.call.Report(http.StatusOK, nil)
	}
	return x.ServerStream.SendMsg(m)
}

func exchangeOf(ctx context.Context) *exchange {
	x, _ := ctx.Value(exchangeKey{}).(*exchange)
	return x
}

// callOf returns the call of a method with one request. It ends after the handler's last response.
func callOf(ctx context.Context) call { return exchangeOf(ctx).call }

// begin admits a further call for the client of ctx, such as one watch or one renewal of a stream. ctx must descend from the
// handler's context. Unless begin fails, the caller must call End.
func (s *Server) begin(ctx context.Context) (call, error) {
	x := exchangeOf(ctx)
	r := x.request
	r.Impatient = x.conn.Crowded()
	if x.call.Call == nil { // later calls have no stream of their own, and a rejected renewal would end all the others
		r.Conn = x.conn.Conn
	}
	c := s.gate.Begin(ctx, r)
	session, err := c.Admit()
	if c.Authenticated() {
		x.conn.Authenticate()
	}
	if err != nil {
		c.End()
	}
	return call{c, session}, err
}

// beginInTurn is begin for a call that clients don't retry. It waits while the node or the client is at a limit of requests.
func (s *Server) beginInTurn(ctx context.Context) (call, error) {
	for {
		c, err := s.begin(ctx)
		if !errors.Is(err, kv.ErrOverloaded) || !wait.For(ctx, max(kv.AsError(err).RetryAfter, time.Millisecond)) {
			return c, err
		}
	}
}

// serve admits x and runs its handler. It returns a gRPC status, or nil.
func (s *Server) serve(ctx context.Context, x *exchange) (err error) {
	m, start, admitted := x.method, time.Now(), false
	defer func() {
		x.conn.Finish(admitted)
		x.conn.noteRejection(err)
		if err = x.etcdError(err); errors.Is(err, rpctypes.ErrGRPCInvalidAuthToken) && x.request.Token == "" {
			err = rpctypes.ErrGRPCUserEmpty // clients log in after this error
		}
		s.latency.WithLabelValues(m.Route, status.Code(err).String()).Observe(time.Since(start).Seconds())
	}()
	x.ctx = context.WithValue(ctx, exchangeKey{}, x)
	if m.streams {
		defer s.endEarly(x)()
	}
	if x.call, err = s.begin(x.ctx); err != nil {
		if why := x.call.Rejection; errors.Is(why, kv.ErrForbidden) { // etcd's text would hide the cause
			return status.Error(codes.PermissionDenied, "sett: "+kv.AsError(why).Msg)
		}
		if m.duplex {
			return s.interruption(x.ctx, err)
		}
		return err
	}
	if m.duplex { // it lasts as long as its client wants, so it must not keep a slot among the calls in flight
		x.call.End()
		hold := x.call.HoldRenewalStream
		if m.Route == watchRoute {
			hold = x.call.HoldWatchStream
		}
		release, err := hold()
		if err != nil {
			return s.interruption(x.ctx, err)
		}
		defer release()
	} else {
		defer func() {
			if err != nil {
				x.call.Report(httpStatus(status.Code(x.etcdError(err))), x.call.Explain(settError(err)))
			}
			x.call.End()
		}()
	}
	if admitted = !m.Open && !m.Probe; admitted {
		x.conn.Admit()
	}
	return s.run(x)
}

// run calls the handler of an admitted exchange.
func (s *Server) run(x *exchange) (err error) {
	defer func() {
		if p := recover(); p != nil {
			s.cfg.Logger.Error("handler panicked", "request_id", x.request.ID, "route", x.method.Route, "panic", p, "stack", string(debug.Stack()))
			err = kv.Errorf(kv.CodeInternal, "internal error; the node's log has it under the request id %s", x.request.ID)
		}
	}()
	if x.needsLeader && !x.method.streams && !s.hasLeader() { // clients reopen streams during an election; see endEarly
		return kv.NotApplied(kv.CodeNoLeader, "this node knows no leader")
	}
	if x.method.Write && !x.method.Reserved && !x.method.Open {
		s.awaitPromotion(x.ctx)
	}
	if x.method.lasts() { // else the waiters for a lock could keep out the call that releases it
		defer x.conn.Park()()
	}
	if err = x.method.handle(x); x.method.streams && err != nil && x.ctx.Err() != nil {
		return context.Cause(x.ctx)
	}
	return err
}

func (s *Server) hasLeader() bool {
	_, ok := s.cfg.Store.Leader()
	return ok
}

// endEarly makes the context of a stream end when the node stops, or loses the leader that the client requires. The causes
// have the code Unavailable, after which clients continue on another node.
func (s *Server) endEarly(x *exchange) (stop func()) {
	ctx, cancel := context.WithCancelCause(x.ctx)
	x.ctx = ctx
	unhook := context.AfterFunc(s.gate.Draining, func() { cancel(rpctypes.ErrGRPCStopped) })
	if x.needsLeader {
		go func() {
			for missed := 0; ctx.Err() == nil; wait.For(ctx, leaderCheckInterval) {
				missed++
				if s.hasLeader() {
					missed = 0
				} else if missed == leaderChecks {
					cancel(rpctypes.ErrGRPCNoLeader)
				}
			}
		}()
	}
	return func() { unhook(); cancel(nil) }
}

// requestLimit returns the size of the biggest request message of m.
func (s *Server) requestLimit(m *method) int {
	if m.Open || m.Probe {
		return openRequestBytes
	}
	return int(s.cfg.Store.Settings().MaxRequestBytes)
}
