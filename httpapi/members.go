package httpapi

import (
	"cmp"
	"context"
	"net/http"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// postMember serves POST /v1/cluster/members.
func (s *Server) postMember(ctx context.Context, x *exchange) error {
	m := kv.MemberSpec{Voter: true}
	if _, err := x.readForm(false, &m); err != nil {
		return err
	}
	member, added, err := x.session.AddMember(ctx, m)
	if err != nil {
		return err
	}
	status := http.StatusOK
	if added {
		status = http.StatusCreated
	}
	return x.writeJSON(status, member)
}

// memberOp parses a request that names a member and has no body.
func (x *exchange) memberOp() (id string, force bool, err error) {
	return x.pathID("/v1/cluster/members/"), x.params.flag("force"), cmp.Or(x.params.checkFlags("force"), x.noBody())
}

func (s *Server) deleteMember(ctx context.Context, x *exchange) error {
	id, force, err := x.memberOp()
	if err != nil {
		return err
	}
	return x.writeDone(x.session.RemoveMember(ctx, id, force))
}

func (s *Server) promoteMember(ctx context.Context, x *exchange) error {
	id, _, err := x.memberOp()
	if err != nil {
		return err
	}
	return x.writeResult(x.session.Promote(ctx, id))
}

func (s *Server) demoteMember(ctx context.Context, x *exchange) error {
	id, force, err := x.memberOp()
	if err != nil {
		return err
	}
	return x.writeResult(x.session.Demote(ctx, id, force))
}

// postTransfer serves POST /v1/cluster/transfer.
func (s *Server) postTransfer(ctx context.Context, x *exchange) error {
	var f wire.Transfer
	if _, err := x.readForm(true, &f); err != nil {
		return err
	}
	leader, err := x.session.Transfer(ctx, f.To)
	return x.writeResult(wire.Leader{Leader: leader}, err)
}
