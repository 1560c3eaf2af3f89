package etcdapi

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/settkv/sett/internal/gate"
)

// call is an admitted call of the gate.
type call struct {
	*gate.Call
	Session gate.Session
}

// exchange is one RPC.
type exchange struct {
	grpc.ServerStream
	ctx     context.Context
	request gate.Request
	call    call
}

type exchangeKey struct{}

// Context implements grpc.ServerStream.
func (x *exchange) Context() context.Context { return x.ctx }

func exchangeOf(ctx context.Context) *exchange {
	x, _ := ctx.Value(exchangeKey{}).(*exchange)
	return x
}

// callOf returns the call of a method with one request. It ends after the handler's last response.
func callOf(ctx context.Context) call { return exchangeOf(ctx).call }

// begin admits a further call for the client of ctx, such as one watch or one renewal of a stream. ctx must descend from the
// handler's context. Unless begin fails, the caller must call End.
func (s *Server) begin(ctx context.Context) (call, error) {
	c := s.gate.Begin(ctx, exchangeOf(ctx).request)
	session, err := c.Admit()
	if err != nil {
		c.End()
	}
	return call{c, session}, err
}

func (s *Server) serveGRPC(m *method, st grpc.ServerStream) error {
	x := &exchange{ServerStream: st, request: gate.Request{Operation: m.Operation}}
	if v := metadata.ValueFromIncomingContext(st.Context(), "token"); len(v) > 0 {
		x.request.Token = v[0]
	}
	x.ctx = context.WithValue(st.Context(), exchangeKey{}, x)
	var err error
	if x.call, err = s.begin(x.ctx); err != nil {
		return etcdError(err)
	}
	if m.duplex {
		x.call.End()
		ctx, cancel := context.WithCancel(x.ctx)
		defer cancel()
		defer context.AfterFunc(s.gate.Draining, cancel)()
		x.ctx = ctx
	} else {
		defer x.call.End()
	}
	return etcdError(m.handle(x))
}
