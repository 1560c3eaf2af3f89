package move

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// testReplay sends random requests to etcd, and then puts an older database back. Sett must find etcd's last state from
// the log alone.
func testReplay(t *testing.T, r release) {
	seed := cmp.Or(os.Getenv("TEST_SEED"), "1")
	t.Log("TEST_SEED=" + seed)
	s := newSite(t, r, 1)
	m := s.members[0]
	g := &generator{Rand: rand.New(rand.NewChaCha8(sha256.Sum256([]byte(seed + t.Name())))), m: m}
	run := func(requests int) (data []string) {
		s.start(r.etcd)
		for range requests {
			g.send(s.context())
		}
		s.ctl("alarm disarm", "auth enable", "put last 1")
		defer s.stop()
		return s.data(m)
	}
	s.start(r.etcd)
	s.ctl("user add root:"+password, "user grant-role root root")
	s.stop()
	run(200)
	path := filepath.Join(m.dir, "member", "snap", "db")
	old, err := os.ReadFile(path)
	rig.Must(t, err)
	want := run(1500)
	rig.Must(t, os.WriteFile(path, old, 0o600))
	s.start(rig.Program(t))
	s.expect("after the replay", s.data, want)
	t.Logf("etcd reached revision %d", g.revision)
}

// generator sends valid and invalid requests about a few keys, leases, users and roles.
type generator struct {
	*rand.Rand
	m        *member
	revision int64
	full     bool // the alarm NOSPACE may be raised
	// plain leaves out the transactions that only some versions reject.
	plain bool
}

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }
func (g *generator) key() []byte      { return []byte{byte('a' + g.IntN(12))} }
func (g *generator) value() []byte    { return fmt.Append(nil, g.IntN(3)) }
func (g *generator) lease() int64     { return 1 + g.Int64N(4) }
func (g *generator) recent() int64    { return g.revision + 2 - g.Int64N(20) }

func (g *generator) span() (key, end []byte) {
	key = g.key()
	return key, pick(g, nil, nil, nil, nil, []byte{key[0] + 2}, []byte{key[0] + 3}, []byte{0})
}

// send sends one request. etcd rejects many, and logs most of those too.
func (g *generator) send(ctx context.Context) {
	m, user := g.m, pick(g, "root", "root", "ann", "bob")
	if g.full { // only some versions check permissions then
		user = "root"
	}
	ctx, g.plain = m.as(ctx, user), user != "root" || g.full
	switch n := g.IntN(100); {
	case n < 25:
		put, _ := m.Put(ctx, g.put())
		g.revision = max(g.revision, put.GetHeader().GetRevision())
	case n < 30:
		m.DeleteRange(ctx, g.deletion())
	case n < 60:
		m.Txn(ctx, g.txn(2))
	case n < 66:
		m.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: g.lease(), TTL: 5000 + g.Int64N(1000)})
	case n < 70:
		m.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: g.lease()})
	case n < 72:
		m.Compact(ctx, &pb.CompactionRequest{Revision: max(1, g.recent())})
	case n < 76:
		r := &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, Alarm: pb.AlarmType_NOSPACE, MemberID: 1}
		if g.oneIn(6) {
			r.Action = pb.AlarmRequest_ACTIVATE
		}
		if _, err := m.Alarm(ctx, r); err == nil {
			g.full = r.Action == pb.AlarmRequest_ACTIVATE
		}
	default:
		g.administer(ctx)
	}
}

func (g *generator) administer(ctx context.Context) {
	m, key := g.m, g.key()
	user, role := pick(g, "ann", "bob"), pick(g, "r", "s")
	p := &authpb.Permission{PermType: authpb.Permission_Type(g.IntN(3)), Key: key, RangeEnd: []byte{key[0] + 3}}
	switch n := g.IntN(50); {
	case n < 6:
		m.UserAdd(ctx, &pb.AuthUserAddRequest{Name: user, Password: password})
	case n < 12:
		m.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: role})
	case n < 22:
		m.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: user, Role: role})
	case n < 37:
		m.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: p})
	case n < 41:
		m.RoleRevokePermission(ctx, &pb.AuthRoleRevokePermissionRequest{Role: role, Key: p.Key, RangeEnd: p.RangeEnd})
	case n < 44:
		m.AuthEnable(ctx, &pb.AuthEnableRequest{})
	case n < 46:
		m.UserChangePassword(ctx, &pb.AuthUserChangePasswordRequest{Name: user, Password: pick(g, password, password, "x")})
	case n == 46:
		m.AuthDisable(ctx, &pb.AuthDisableRequest{})
	case n == 47:
		m.UserRevokeRole(ctx, &pb.AuthUserRevokeRoleRequest{Name: user, Role: role})
	case n == 48:
		m.UserDelete(ctx, &pb.AuthUserDeleteRequest{Name: user})
	default:
		m.RoleDelete(ctx, &pb.AuthRoleDeleteRequest{Role: role})
	}
}

func (g *generator) put() *pb.PutRequest {
	p := &pb.PutRequest{Key: g.key(), PrevKv: g.oneIn(5), IgnoreValue: g.oneIn(8), IgnoreLease: g.oneIn(8)}
	if !p.IgnoreValue {
		p.Value = g.value()
	}
	if !p.IgnoreLease && g.oneIn(3) {
		p.Lease = g.lease()
	}
	return p
}

func (g *generator) deletion() *pb.DeleteRangeRequest {
	key, end := g.span()
	return &pb.DeleteRangeRequest{Key: key, RangeEnd: end, PrevKv: g.oneIn(4)}
}

func (g *generator) txn(depth int) *pb.TxnRequest {
	t := &pb.TxnRequest{Success: g.ops(depth), Failure: g.ops(depth)}
	for range g.IntN(3) {
		c := pick(g,
			&pb.Compare{Target: pb.Compare_VALUE, TargetUnion: &pb.Compare_Value{Value: g.value()}},
			&pb.Compare{Target: pb.Compare_VERSION, TargetUnion: &pb.Compare_Version{Version: g.Int64N(4)}},
			&pb.Compare{Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: g.recent()}},
			&pb.Compare{Target: pb.Compare_CREATE, TargetUnion: &pb.Compare_CreateRevision{CreateRevision: g.recent()}},
			&pb.Compare{Target: pb.Compare_LEASE, TargetUnion: &pb.Compare_Lease{Lease: g.lease()}})
		c.Key, c.RangeEnd = g.span()
		c.Result = pb.Compare_CompareResult(g.IntN(4))
		t.Compare = append(t.Compare, c)
	}
	return t
}

func (g *generator) ops(depth int) (ops []*pb.RequestOp) {
	for range g.IntN(4) {
		op := &pb.RequestOp{}
		switch n := g.IntN(7); {
		case n == 0:
			op.Request = &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: g.key(), Revision: g.recent()}}
		case n == 1:
			d := g.deletion()
			if string(d.RangeEnd) == "\x00" { // etcd would miss that a put overlaps it
				d.RangeEnd = nil
			}
			op.Request = &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: d}
		case n == 2 && depth > 0 && !g.plain:
			op.Request = &pb.RequestOp_RequestTxn{RequestTxn: g.txn(depth - 1)}
		default:
			p := g.put()
			if g.plain {
				p.Lease, p.PrevKv = 0, false
			}
			op.Request = &pb.RequestOp_RequestPut{RequestPut: p}
		}
		ops = append(ops, op)
	}
	return ops
}
