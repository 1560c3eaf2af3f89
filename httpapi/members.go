package httpapi

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// maxMemberIDBytes bounds a node's id.
const maxMemberIDBytes = 128

func (s *Server) getCluster(ctx context.Context, x *exchange) error {
	info := s.cfg.Store.Cluster(ctx)
	return x.writeJSON(http.StatusOK, wire.Cluster{ClusterInfo: info, Settings: wire.NewSettings(info.Settings)})
}

// postMember serves POST /v1/cluster/members.
func (s *Server) postMember(ctx context.Context, x *exchange) error {
	m := kv.MemberSpec{Voter: true}
	if _, err := x.readForm(false, &m); err != nil {
		return err
	}
	if err := checkMember(m); err != nil {
		return err
	}
	member, added, err := x.session.AddMember(ctx, m, &x.work)
	if err != nil {
		return err
	}
	status := http.StatusOK
	if added {
		status = http.StatusCreated
	}
	return x.writeJSON(status, member)
}

func checkMember(m kv.MemberSpec) error {
	if err := checkMemberID(m.ID); err != nil {
		return err
	}
	for _, a := range []struct{ name, addr string }{{"raft_addr", m.RaftAddr}, {"http_addr", m.HTTPAddr}} {
		host, port, err := net.SplitHostPort(a.addr)
		n, numErr := strconv.ParseUint(port, 10, 16)
		if err != nil || numErr != nil || host == "" || n == 0 {
			return kv.Errorf(kv.CodeInvalidArgument, "the JSON body has %s %s, which is not HOST:PORT", a.name, quote(a.addr))
		}
	}
	return nil
}

func checkMemberID(id string) error {
	if !visibleASCII(id, maxMemberIDBytes) {
		return kv.Errorf(kv.CodeInvalidArgument, "a member's id is 1 to %d visible ASCII characters", maxMemberIDBytes)
	}
	return nil
}

// pathID returns the element of the path after prefix, percent-decoded.
func (x *exchange) pathID(prefix string) (string, error) {
	rest := strings.TrimPrefix(x.r.URL.EscapedPath(), prefix)
	rest, _, _ = strings.Cut(rest, "/")
	id, err := url.PathUnescape(rest)
	if err != nil {
		return "", kv.Errorf(kv.CodeInvalidArgument, "the path has a malformed percent-escape")
	}
	return id, nil
}

// memberOp parses a request that names a member and has no body.
func (x *exchange) memberOp() (id string, force bool, err error) {
	if id, err = x.pathID("/v1/cluster/members/"); err != nil {
		return "", false, err
	}
	if err := checkMemberID(id); err != nil {
		return "", false, err
	}
	if err := x.params.checkFlags("force"); err != nil {
		return "", false, err
	}
	return id, x.params.flag("force"), x.noBody()
}

func (s *Server) deleteMember(ctx context.Context, x *exchange) error {
	id, force, err := x.memberOp()
	if err == nil {
		err = x.session.RemoveMember(ctx, id, force, &x.work)
	}
	if err != nil {
		return err
	}
	x.WriteHeader(http.StatusNoContent)
	return nil
}

func (s *Server) promoteMember(ctx context.Context, x *exchange) error {
	id, _, err := x.memberOp()
	if err != nil {
		return err
	}
	return x.writeResult(x.session.Promote(ctx, id, &x.work))
}

func (s *Server) demoteMember(ctx context.Context, x *exchange) error {
	id, force, err := x.memberOp()
	if err != nil {
		return err
	}
	return x.writeResult(x.session.Demote(ctx, id, force, &x.work))
}

// postTransfer serves POST /v1/cluster/transfer.
func (s *Server) postTransfer(ctx context.Context, x *exchange) error {
	var f wire.Transfer
	if _, err := x.readForm(true, &f); err != nil {
		return err
	}
	to := ""
	if f.To != nil {
		to = *f.To
		if err := checkMemberID(to); err != nil {
			return err
		}
	}
	leader, err := x.session.Transfer(ctx, to, &x.work)
	return x.writeResult(wire.Leader{Leader: leader}, err)
}

// putSettings serves PUT /v1/cluster/settings.
func (s *Server) putSettings(ctx context.Context, x *exchange) error {
	body, err := x.readSmallBody()
	if err != nil {
		return err
	}
	c, err := wire.ParseSettings(body)
	if err != nil {
		return err
	}
	now, err := x.session.SetSettings(ctx, c, &x.work)
	return x.writeResult(wire.NewSettings(now), err)
}

func (s *Server) getStatus(_ context.Context, x *exchange) error {
	st := s.cfg.Store.Status()
	x.setRevision(st.Revision)
	// Somebody who knows the other keys could find a value by comparing the hashes of his guesses.
	if x.session.May(expired, kv.RightDebug) != nil {
		st.Digest.Hash, st.Digest.ContentHash = "", ""
	}
	return x.writeJSON(http.StatusOK, st)
}

// getStorageStats serves GET /badger/stats.
func (s *Server) getStorageStats(_ context.Context, x *exchange) error {
	return x.writeJSON(http.StatusOK, s.cfg.Store.StorageStats())
}

// postSnapshot serves POST /v1/snapshot. It makes this node take a Raft snapshot.
func (s *Server) postSnapshot(ctx context.Context, x *exchange) error {
	if err := x.noBody(); err != nil {
		return err
	}
	index, err := x.session.Snapshot(ctx)
	return x.writeResult(wire.Snapshot{Index: index}, err)
}
