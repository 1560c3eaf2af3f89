package httpapi

import (
	"context"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// maxLoginBytes bounds the body of a login, whose client is unauthenticated.
const maxLoginBytes = 4 << 10

// postLogin serves POST /v1/auth/login. It exchanges a user's password for a token.
func (s *Server) postLogin(ctx context.Context, x *exchange) error {
	body, err := x.readJSON(maxLoginBytes, "the body of a login may have at most %d bytes", maxLoginBytes)
	if err != nil {
		return err
	}
	var f wire.Login
	if wire.Parse(body, &f) != nil { // its error could quote the password
		return kv.NotApplied(kv.CodeInvalidArgument, `a login is a JSON object with the strings "name" and "password"`)
	}
	token, err := x.call.Login(ctx, f.Name, f.Password)
	if err != nil && kv.AsError(err).Reason != kv.ReasonAuthOff {
		e := *kv.AsError(err)
		e.Outcome = kv.OutcomeNotApplied // a login changes nothing
		return &e
	}
	return x.writeResult(wire.LoginToken{Token: token}, nil)
}
