package httpapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/settkv/sett/internal/access"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const (
	policyPrefix = "/v1/auth/policies/"
	tokenPrefix  = "/v1/auth/tokens/"
)

func (s *Server) getPolicies(ctx context.Context, x *exchange) error {
	policies, _, err := x.session.Access(ctx)
	return x.writeResult(wire.NewPolicies(policies), err)
}

func (s *Server) getTokens(ctx context.Context, x *exchange) error {
	_, tokens, err := x.session.Access(ctx)
	return x.writeResult(wire.NewTokens(tokens), err)
}

func (s *Server) getAccessState(ctx context.Context, x *exchange) error {
	a, err := x.session.AccessState(ctx)
	return x.writeResult(wire.NewAccessState(a), err)
}

func (s *Server) getPolicy(ctx context.Context, x *exchange) error {
	name := x.pathID(policyPrefix)
	policies, _, err := x.session.Access(ctx)
	if i := slices.IndexFunc(policies, func(p kv.Policy) bool { return p.Name == name }); i >= 0 {
		return x.writeTagged(request.PolicyTag(&policies[i]), wire.NewPolicy(policies[i]))
	}
	return cmp.Or(err, error(kv.Errorf(kv.CodeNotFound, "there is no policy %s", quote(name))))
}

func (s *Server) getToken(ctx context.Context, x *exchange) error {
	name := x.pathID(tokenPrefix)
	_, tokens, err := x.session.Access(ctx)
	if i := slices.IndexFunc(tokens, func(t kv.Token) bool { return t.Name == name }); i >= 0 {
		return x.writeJSON(http.StatusOK, wire.NewToken(tokens[i]))
	}
	return cmp.Or(err, error(kv.Errorf(kv.CodeNotFound, "there is no token %s", quote(name))))
}

func (s *Server) putPolicy(ctx context.Context, x *exchange) error {
	var f wire.Policy
	body, err := x.readForm(false, &f)
	if err != nil {
		return err
	}
	p, err := f.Policy(x.pathID(policyPrefix))
	if err := cmp.Or(err, p.CheckScope(), checkSameName(f.Name, p.Name)); err != nil {
		return err
	}
	return x.changePolicy(ctx, body, kv.AccessChange{SetPolicy: &p})
}

func (s *Server) putToken(ctx context.Context, x *exchange) error {
	var f wire.Token
	body, err := x.readForm(false, &f)
	if err != nil {
		return err
	}
	name := x.pathID(tokenPrefix)
	c, err := f.Change(name)
	if err := cmp.Or(err, checkSameName(f.Name, name)); err != nil {
		return err
	}
	return x.changeAccess(ctx, body, c)
}

// checkSameName rejects a name in a body that differs from the one in the path.
func checkSameName(inBody, inPath string) error {
	if inBody != "" && inBody != inPath {
		return kv.Errorf(kv.CodeInvalidArgument, "the body has the name %s, and the path %s; leave it out of the body",
			quote(inBody), quote(inPath))
	}
	return nil
}

func (s *Server) deletePolicy(ctx context.Context, x *exchange) error {
	return x.changePolicy(ctx, nil, kv.AccessChange{DropPolicy: x.pathID(policyPrefix)})
}

func (s *Server) deleteToken(ctx context.Context, x *exchange) error {
	return x.writeDone(x.session.DropAccess(ctx, kv.AccessChange{DropToken: x.pathID(tokenPrefix)}, x.once(nil)))
}

func (s *Server) postEnable(ctx context.Context, x *exchange) error {
	var f wire.EnableAccess
	body, err := x.readForm(false, &f)
	if err != nil {
		return err
	}
	if f == (wire.EnableAccess{Existing: true}) {
		return x.changeAccess(ctx, body, kv.AccessChange{Edit: &kv.AccessEdit{Kind: kv.EditEnable}})
	}
	if f.Existing {
		return kv.Errorf(kv.CodeInvalidArgument, "the body has sha256 and existing; give one of them")
	}
	sum, err := wire.ParseSHA256(f.SHA256)
	if err != nil {
		return err
	}
	// If tokens are required already, the change is rejected, or is a retry that gets its first result.
	policies, tokens, err := x.session.Access(ctx)
	if err != nil && kv.AsError(err).Code != kv.CodeUnauthenticated && !errors.Is(err, kv.ErrForbidden) {
		return err
	}
	name := access.ChooseAdminName(access.UsualAdminName, policies, tokens)
	return x.changeAccess(ctx, body, kv.AccessChange{
		Enable: true, SetPolicy: &kv.Policy{Name: name, Cluster: []kv.Permission{kv.PermissionAuth}},
		SetToken: &kv.Token{Name: name, Policy: name, Hash: sum},
	})
}

func (x *exchange) changeAccess(ctx context.Context, body []byte, c kv.AccessChange) error {
	return x.writeDone(x.session.ChangeAccess(ctx, c, x.once(body)))
}

// changePolicy sets or drops a policy, with the request's precondition.
func (x *exchange) changePolicy(ctx context.Context, body []byte, c kv.AccessChange) error {
	cond, err := x.tagCondition()
	if err != nil {
		return err
	}
	switch {
	case cond != nil:
		err = x.session.ChangePolicyIf(ctx, *cond, c, x.once(body))
	case c.SetPolicy == nil:
		err = x.session.DropAccess(ctx, c, x.once(body))
	default:
		err = x.session.ChangeAccess(ctx, c, x.once(body))
	}
	if err == nil && c.SetPolicy != nil {
		x.setTag(request.PolicyTag(c.SetPolicy))
	}
	return x.writeDone(err)
}

// getWhoami serves GET /v1/auth/whoami. It describes the caller's token.
func (s *Server) getWhoami(ctx context.Context, x *exchange) error {
	id, err := x.session.Identity(ctx)
	return x.writeResult(wire.NewIdentity(id), err)
}
