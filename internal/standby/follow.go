package standby

import (
	"context"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/kv"
)

// refuse returns the error of a request that a retry would not help.
func refuse(format string, args ...any) error { return kv.NotApplied(kv.CodeConflict, format, args...) }

// Follow makes an empty cluster a standby of src. On a standby it replaces the endpoints and the credentials, and after
// a difference it asks for a new copy. It tries src before it stores anything. This node must lead.
func (f *Follower) Follow(ctx context.Context, src kv.StandbySource) error {
	discard := src.Discard
	src.Discard = false
	own := f.revision()
	head, err := f.try(ctx, src)
	if err != nil {
		return err
	}
	if f.record().MayRejoin(head.ClusterID) {
		src.Discard = discard
		return f.rejoin(ctx, src, head.ClusterID)
	}
	if rec := f.record(); rec.Phase == kv.StandbyFenced {
		return refuse("%s", f.watchAdvice(rec))
	}
	q := pair.FollowRequest{
		Self: f.cfg.Cluster.ID(kv.SourceSett), Writer: f.Status().WriterID, Own: own, Level: f.cfg.Cluster.Level(),
		Source: src, Discard: discard, Head: head,
	}
	tried := f.tried.Load()
	known := tried != nil && tried.id == head.ClusterID
	err = f.update(ctx, func(r *pair.Record) error {
		if known && q.Level >= feature.SourceSurveys {
			r.Traits = &tried.Traits
		}
		return r.Follow(q)
	})
	if err == nil && known {
		f.view.assessed(tried.found)
	}
	return err
}

// triedSource is the result of trySetup.
type triedSource struct {
	id string
	pair.Traits
	found []kv.Finding
}

// maxEndpoints bounds the connections to a source.
const maxEndpoints = 64

// checkSource does not quote a bad endpoint, which may have a password.
func checkSource(src kv.StandbySource) error {
	switch n := len(src.Endpoints); {
	case src.Kind != kv.SourceEtcd && src.Kind != kv.SourceSett:
		return kv.NotApplied(kv.CodeInvalidArgument, "the kind of a source must be etcd or sett, not %.40q", src.Kind)
	case n == 0 || n > maxEndpoints:
		return kv.NotApplied(kv.CodeInvalidArgument, "a source needs 1 to %d endpoints, not %d", maxEndpoints, n)
	case slices.ContainsFunc(src.Endpoints, func(e string) bool { return e == "" || strings.ContainsAny(e, "@?#") }):
		return kv.NotApplied(kv.CodeInvalidArgument,
			"an endpoint is empty, or has a user or a query: the status shows it, so give the credentials separately")
	}
	return nil
}

// try returns the head of src, if this cluster can follow it.
func (f *Follower) try(ctx context.Context, src kv.StandbySource) (pair.Head, error) {
	if err := checkSource(src); err != nil {
		return pair.Head{}, err
	}
	s, err := f.cfg.Open(src, "")
	if err != nil {
		return pair.Head{}, kv.NotApplied(kv.CodeInvalidArgument, "%s", cause(err))
	}
	defer s.Close()
	read := s.Head
	if sett, ok := s.(pair.RoleSource); ok {
		read = sett.HeadWithRole
	}
	head, err := read(ctx)
	if err != nil {
		return head, refuse("the leader of this cluster can't read the source: %s", cause(err))
	}
	if head.ClusterID == f.cfg.Cluster.ID(src.Kind) {
		return head, refuse("the source's endpoints lead to this cluster itself: send the command to the standby, " +
			"and name the other cluster as its source")
	}
	if rec, rev, _ := f.store.Record(); rec.Phase == kv.StandbyNone && rev > 1 && !rec.MayRejoin(head.ClusterID) {
		return head, refuse("only an empty cluster can become a standby, and this one has taken writes up to "+
			"revision %d: use a new cluster", rev)
	}
	_, err = f.errands.join(ctx, purpose{Source: &src}, func(ctx context.Context) (pair.Fence, error) {
		return pair.Fence{}, f.trySetup(ctx, src, head.ClusterID)
	})
	if ctx.Err() != nil {
		err = kv.NotApplied(kv.CodeTimeout, "the source's users are still being read; repeat the request to wait for them")
	}
	return head, err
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
	survey, found, err := f.assess(ctx, s)
	if err != nil {
		return refuse("the source's settings can't be read: %s", cause(err))
	}
	// A standby that exists must be able to get new credentials.
	if causes := describe(found, isGrave); causes != "" && !f.record().IsStandby() {
		return refuse("%s", causes)
	}
	f.tried.Store(&triedSource{clusterID, survey.Traits, found})
	return f.checkClosed(ctx, setup)
}
