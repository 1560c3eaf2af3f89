package pair

import (
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/kv"
)

// FollowRequest has the facts that decide whether a cluster may follow a source.
type FollowRequest struct {
	// Self, Own and Level are the cluster's id, revision and feature level. Writer is its kv.StandbyStatus.WriterID.
	Self, Writer string
	Own          kv.Revision
	Level        uint64

	Source  kv.StandbySource
	Discard bool
	// Head is the source's, with its Role.
	Head Head
}

// Follow makes r follow the source of q. After an error, r is unchanged.
func (r *Record) Follow(q FollowRequest) error {
	moves := r.Source.Kind != q.Source.Kind || r.SourceID != q.Head.ClusterID
	switch {
	case q.Head.Role.CopiesFrom(q.Self) && (moves || !r.IsStandby()):
		return refuse("the source is a standby of this cluster, so no cluster would take writes: to swap the roles, " +
			"run sett standby switch at the standby")
	case r.Phase == kv.StandbyNone: // the store checks again that the cluster is empty
		r.Phase = kv.StandbyFollowing
		r.Fence, r.Final = Fence{}, 0
		r.Copied, r.Comparison = false, nil
		r.Stopped, r.Recopy = "", false
		r.Failure, r.Restored = "", false
	case r.Phase == kv.StandbyFenced:
		return refuse("%s", Fenced.Advice())
	case moves && q.Head.Role.SourceID != r.SourceID && q.Head.ClusterID != q.Writer:
		return refuse("this standby follows the %s cluster %s, but the endpoints lead to the %s cluster %s: "+
			"correct them, or follow that source with a new, empty cluster. If the source has lost its data, keep this "+
			"copy: stop that cluster, and run sett standby switch --force",
			r.Source.Kind, r.SourceID, q.Source.Kind, q.Head.ClusterID)
	case moves && q.Level < feature.NewSources:
		return refuse("this standby has feature level %d, and needs level %d to move to another source: upgrade all "+
			"its nodes, or follow with a new, empty cluster", q.Level, feature.NewSources)
	case moves && q.Head.Role.Phase != kv.StandbyNone:
		return refuse("the cluster %s takes no writes: name the one that does", q.Head.ClusterID)
	case q.Head.Revision < q.Own:
		return refuse("the source went back in time: it is at revision %d, and the standby at %d. Revisions can't "+
			"fall, so follow it with a new, empty cluster. To go on with the standby's data, stop the source and "+
			"run sett standby switch --force", q.Head.Revision, q.Own)
	case r.Phase != kv.StandbyFollowing:
		if q.Discard || moves {
			return refuse("a switch is in progress: end it with sett standby switch --abort first")
		}
	case r.Stopped != "" && !q.Discard:
		return refuse("%s", r.StoppedAdvice())
	case moves && !q.Discard && q.Head.Role.Fork.Common < q.Own && q.Own < q.Head.Role.Fork.Resumed:
		return refuse("the new source was forced at revision %d, and this standby has writes up to %d: save those with "+
			"sett backup --since %[1]d, import them there, and repeat with --discard", q.Head.Role.Fork.Common, q.Own)
	case r.Copied && (q.Discard || r.Comparison != nil && r.Comparison.Difference != ""):
		r.Stopped, r.Recopy = "", true
	}
	r.Enrolled = r.Enrolled && !moves
	r.Source, r.SourceID = q.Source, q.Head.ClusterID
	return nil
}

// CopiesFrom reports whether a cluster with the role follows the cluster id, directly or through other standbys.
func (role Role) CopiesFrom(id string) bool {
	return role.Phase == kv.StandbyFollowing && (role.SourceID == id || role.WriterID == id)
}

// StoppedAdvice describes Stopped, and the ways out of it.
func (r Record) StoppedAdvice() string {
	return "the standby has stopped and keeps its data, because the source went back in time: " + r.Stopped +
		". To go on with the standby's data, stop the source and run sett standby switch --force. " +
		"To replace it by the source's, run sett standby follow again with --discard, " +
		"or follow with a new cluster if the source's revision is lower"
}
