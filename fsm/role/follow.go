package role

import (
	"github.com/settkv/sett/kv"
)

// FollowRequest has the facts that decide whether a cluster may follow a source.
type FollowRequest struct {
	// Own is the cluster's revision.
	Own kv.Revision

	Source  kv.StandbySource
	Discard bool
	Head    Head
}

// Follow makes r follow the source of q. After an error, r is unchanged.
func (r *Record) Follow(q FollowRequest) error {
	switch {
	case q.Head.Phase != kv.StandbyNone && !r.IsStandby():
		return refuse("the cluster %s is %s, and takes no writes: name the one that does, or swap the roles with "+
			"sett standby switch at the standby", q.Head.ClusterID, q.Head.Phase)
	case r.Phase == kv.StandbyNone: // the store checks again that the cluster is empty
		r.Phase, r.Standbys = kv.StandbyFollowing, nil
		r.Fence, r.Final = Fence{}, 0
		r.Copied, r.Comparison = false, nil
		r.Stopped, r.Recopy = "", false
		r.Failure, r.Restored = "", false
	case r.Phase == kv.StandbyFenced:
		return refuse("%s", Fenced.Advice())
	case r.Source.Kind != q.Source.Kind || r.SourceID != q.Head.ClusterID:
		return refuse("this standby follows the %s cluster %s, but the endpoints lead to the %s cluster %s: "+
			"correct them, or follow that source with a new, empty cluster. If the source has lost its data, keep this "+
			"copy: stop that cluster, and run sett standby switch --force",
			r.Source.Kind, r.SourceID, q.Source.Kind, q.Head.ClusterID)
	case q.Head.Revision < q.Own:
		return refuse("the source went back in time: it is at revision %d, and the standby at %d. Revisions can't "+
			"fall, so follow it with a new, empty cluster. To go on with the standby's data, stop the source and "+
			"run sett standby switch --force", q.Head.Revision, q.Own)
	case r.Phase != kv.StandbyFollowing:
		if q.Discard {
			return refuse("a switch is in progress: end it with sett standby switch --abort first")
		}
	case r.Stopped != "" && !q.Discard:
		return refuse("%s", r.StoppedAdvice())
	case r.Copied && (q.Discard || r.Comparison != nil && r.Comparison.Difference != ""):
		r.Stopped, r.Recopy = "", true
	}
	r.Source, r.SourceID = q.Source, q.Head.ClusterID
	return nil
}

// StoppedAdvice describes Stopped, and the ways out of it.
func (r Record) StoppedAdvice() string {
	return "the standby has stopped and keeps its data, because the source went back in time: " + r.Stopped +
		". To go on with the standby's data, stop the source and run sett standby switch --force. " +
		"To replace it by the source's, run sett standby follow again with --discard, " +
		"or follow with a new cluster if the source's revision is lower"
}
