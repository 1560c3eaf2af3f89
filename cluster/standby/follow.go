package standby

import (
	"context"
	"slices"
	"strings"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/kv"
)

// refuse returns the error of a request that a retry would not help.
func refuse(format string, args ...any) error { return kv.NotApplied(kv.CodeConflict, format, args...) }

// Follow makes an empty cluster or an old site a standby of src. On a standby it replaces the endpoints and the
// credentials, and after a difference it asks for a new copy. It tries src before it stores anything. This node must
// lead.
func (f *Follower) Follow(ctx context.Context, src kv.StandbySource) error {
	q, replace := role.FollowRequest{Own: f.revision(), Discard: src.Discard}, src.Replace
	src.Discard, src.Replace = false, false
	if err := checkSource(src); err != nil {
		return err
	}
	s, err := f.cfg.Open(src, "")
	if err != nil {
		return kv.NotApplied(kv.CodeInvalidArgument, "%s", cause(err))
	}
	defer s.Close()
	q.Source = src
	q.Head, err = s.Head(ctx)
	if err != nil {
		return refuse("the leader of this cluster can't read the source: %s", cause(err))
	}
	step, err := f.stepToFollow(ctx, q)
	if err != nil {
		return err
	}
	if err := step(new(f.record())); err != nil { // a refused request must not take the place of another standby
		return err
	}
	_, err = f.checks.join(ctx, purpose{Source: &src}, func(ctx context.Context) (role.Fence, error) {
		return role.Fence{}, f.trySetup(ctx, src, q.Head.ClusterID)
	})
	if ctx.Err() != nil {
		return kv.NotApplied(kv.CodeTimeout, "the source's users are still being read; repeat the request to wait for them")
	}
	if err == nil {
		err = f.enroll(ctx, s, replace)
	}
	for stored := false; err == nil && !stored; stored = f.record().Phase != kv.StandbyFenced {
		err = f.update(ctx, step) // an old site that takes writes is fenced first
	}
	return err
}

// stepToFollow returns the change of the record that q asks for.
func (f *Follower) stepToFollow(ctx context.Context, q role.FollowRequest) (func(*role.Record) error, error) {
	self := f.cfg.Cluster.ID(q.Source.Kind)
	switch rec, rev, _ := f.store.Record(); {
	case q.Head.ClusterID == self:
		return nil, refuse("the source's endpoints lead to this cluster itself: send the command to the standby, " +
			"and name the other cluster as its source")
	case q.Source.Kind == kv.SourceSett && rec.MayRejoin(q.Head.ClusterID):
		sight := f.look(ctx, q.Source)
		if sight.ID != q.Head.ClusterID {
			return nil, refuse("the source does not say whether it takes writes: check that it has a leader, and try again")
		}
		return func(r *role.Record) error { return r.Rejoin(self, f.revision(), q, sight) }, nil
	case rec.IsStandby():
	case rev > 1:
		return nil, refuse("only an empty cluster can become a standby, and this one has taken writes up to "+
			"revision %d: use a new cluster", rev)
	case f.store.HasLeases():
		return nil, refuse("only an empty cluster can become a standby, and this one has leases: use a new cluster")
	}
	return func(r *role.Record) error { return r.Follow(q) }, nil
}

// enroll makes this cluster the standby of s, if that is Sett.
func (f *Follower) enroll(ctx context.Context, s role.Source, replace bool) (err error) {
	self := f.cfg.Cluster.ID(kv.SourceSett)
	switch sett, ok := s.(role.SettSource); {
	case !ok && replace:
		return kv.NotApplied(kv.CodeInvalidArgument, "etcd does not know its standbys: leave out --replace")
	case !ok:
	case replace:
		err = sett.Replace(ctx, self)
	default:
		sett.Introduce(self, f.cfg.Cluster.Endpoints())
		_, err = s.Head(ctx)
	}
	if err != nil {
		return refuse("%s", cause(err))
	}
	return nil
}

// maxEndpoints bounds the connections to a source.
const maxEndpoints = 64

// checkSource does not quote a bad endpoint, which may have a password.
func checkSource(src kv.StandbySource) error {
	switch n := len(src.Endpoints); {
	case src.Kind != kv.SourceEtcd && src.Kind != kv.SourceSett:
		return kv.NotApplied(kv.CodeInvalidArgument, "the kind of a source must be etcd or sett, not %.40q", src.Kind)
	case src.Replace: // no record may have it, because nodes of feature level 5 would reject that
		return kv.NotApplied(kv.CodeInvalidArgument, "a way back takes no replace")
	case n == 0 || n > maxEndpoints:
		return kv.NotApplied(kv.CodeInvalidArgument, "a source needs 1 to %d endpoints, not %d", maxEndpoints, n)
	case slices.ContainsFunc(src.Endpoints, func(e string) bool { return e == "" || strings.ContainsAny(e, "@?#") }):
		return kv.NotApplied(kv.CodeInvalidArgument,
			"an endpoint is empty, or has a user or a query: the status shows it, so give the credentials separately")
	}
	return nil
}

// trySetup may take long: etcd reveals the passwords' hashes only in a snapshot of all its data.
func (f *Follower) trySetup(ctx context.Context, src kv.StandbySource, clusterID string) error {
	s, err := f.cfg.Open(src, clusterID)
	if err != nil {
		return err
	}
	defer s.Close()
	setup, err := s.Setup(ctx)
	if err != nil {
		return refuse("the source's users and permissions can't be copied: %s", cause(err))
	}
	if f.record().MayRejoin(clusterID) {
		if err := f.checkRevoked(setup); err != nil {
			return err
		}
	}
	_, found, err := f.assess(ctx, s)
	if err != nil {
		return refuse("the source's settings can't be read: %s", cause(err))
	}
	// A standby that exists must be able to get new credentials.
	if causes := describe(found, isGrave); causes != "" && !f.record().IsStandby() {
		return refuse("%s", causes)
	}
	return f.checkClosed(ctx, setup)
}
