package etcdreplay

import (
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/settkv/sett/kv"
)

// caller has the permissions of the sender of a request.
type caller struct {
	// admin may change users and roles. unlimited may read and write all keys.
	admin, unlimited bool
	reads, writes    ranges
}

func (s *Store) callerOf(h *pb.RequestHeader) caller {
	if !s.Auth.Enabled {
		return caller{admin: true, unlimited: true}
	}
	roles := s.user(h.GetUsername()).GetRoles()
	c := caller{admin: slices.Contains(roles, kv.Root)}
	if h.GetAuthRevision() < max(s.Auth.Revision, 1) {
		return c
	}
	c.unlimited = c.admin
	for _, role := range roles {
		for _, p := range s.role(role).GetKeyPermission() {
			if p.PermType == authpb.Permission_READ || p.PermType == authpb.Permission_READWRITE {
				c.reads = append(c.reads, rangeOf(p.Key, p.RangeEnd))
			}
			if p.PermType == authpb.Permission_WRITE || p.PermType == authpb.Permission_READWRITE {
				c.writes = append(c.writes, rangeOf(p.Key, p.RangeEnd))
			}
		}
	}
	c.reads, c.writes = merge(c.reads), merge(c.writes)
	return c
}

// admission says which versions of etcd let a request run. That of a whole is the least of its parts.
type admission int

const (
	byNone admission = iota
	bySome
	byAll
)

// admit checks the caller's permissions and the alarm NOSPACE, for both branches of t.
func (s *Store) admit(c caller, t *pb.TxnRequest) admission {
	a := byAll
	need := func(permitted ranges, key, end []byte) {
		switch r := rangeOf(key, end); {
		case c.unlimited:
		case r.Empty(): // the result depends on the shape of etcd's tree of permissions
			a = min(a, bySome)
		case permitted.cover(r):
		case s.unchecked:
			a = min(a, bySome)
		default:
			a = byNone
		}
	}
	for _, condition := range t.Compare {
		need(c.reads, condition.Key, condition.RangeEnd)
	}
	for _, op := range slices.Concat(t.Success, t.Failure) {
		if r := op.GetRequestRange(); r != nil {
			need(c.reads, r.Key, r.RangeEnd)
		}
		if d := op.GetRequestDeleteRange(); d != nil {
			need(c.writes, d.Key, d.RangeEnd)
			if d.PrevKv {
				need(c.reads, d.Key, d.RangeEnd)
			}
		}
		if p := op.GetRequestPut(); p != nil {
			need(c.writes, p.Key, nil)
			if s.raised(pb.AlarmType_NOSPACE) {
				return byNone
			}
			if !s.mayPut(c, p) { // older releases check that only outside of transactions
				a = min(a, bySome)
			}
		}
		if nested := op.GetRequestTxn(); nested != nil { // older releases don't check it
			a = min(a, max(bySome, s.admit(c, nested)))
		}
	}
	return a
}

// mayPut reports whether the caller may use the lease and the previous value of a put.
func (s *Store) mayPut(c caller, p *pb.PutRequest) bool {
	return c.unlimited || s.mayUseLease(c, p.Lease) && (!p.PrevKv || c.reads.contain(string(p.Key)))
}

func (s *Store) mayUseLease(c caller, id int64) bool {
	return c.admin || !slices.ContainsFunc(s.attached(id), func(key string) bool { return !c.writes.contain(key) })
}
