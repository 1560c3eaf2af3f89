package replica

import (
	"context"
	"slices"
	"time"

	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// Status describes this node.
func (r *Replica) Status() kv.Status {
	i := r.fsm.Info()
	leader, _ := r.Leader()
	erased, _ := r.fsm.Erased()
	digest := r.fsm.Digest()
	if _, verified := r.fsm.ScrubProgress(); !verified.IsZero() {
		digest.VerifiedAt = verified.UTC().Format(time.RFC3339)
	}
	oldest, _ := r.fsm.OldestTime() // the status of a node that can't read its data lacks it
	s := kv.Status{
		ID: r.cfg.ID, ServerID: r.cfg.ServerID, Role: r.consensus.Role(), Term: r.consensus.Term(), Leader: leader.ID,
		ErasedRevision: erased,
		CommitIndex:    r.consensus.CommitIndex(), AppliedIndex: i.Applied, LastLogIndex: r.consensus.LastIndex(),
		SnapshotIndex: r.consensus.SnapshotIndex(), Revision: i.Revision, OldestRevision: i.Oldest, Keys: i.Keys,
		Digest: digest, Disk: r.cfg.Disk.Status(), OldestTime: oldest, Backup: r.cfg.Backups.State(),
		Standby: r.standby.State(), Secure: r.cfg.Secure,
		NeedsCertificate: r.cfg.NeedsCertificate, Discovery: r.cluster.Discovery(),
		Version: r.cfg.Version, FeatureLevel: i.Level, UptimeS: int64(time.Since(r.started) / time.Second),
	}
	r.cfg.Describe(&s)
	return s
}

// StorageStats describes this node's databases. It reads their directories.
func (r *Replica) StorageStats() kv.StorageStats { return r.cfg.Disk.Stats() }

// Live returns the error after which this process must exit, or nil if there was none.
func (r *Replica) Live() error {
	if r.serve.Err() == nil {
		return nil
	}
	return kv.AsError(context.Cause(r.serve)).Err // nil after an orderly stop
}

// Ready returns the checks that decide whether this node should get requests. The detail of a failed check says what to
// do. The check of the disk always passes, because only reads and deletes let clients free a full disk. It has a detail
// only while the disk is nearly full.
func (r *Replica) Ready() []kv.Check {
	stopped := ""
	if r.serve.Err() != nil {
		stopped = kv.AsError(context.Cause(r.serve)).Msg
	}
	membership := r.cluster.Ready()[0]
	if !membership.OK && r.cluster.Installing() != nil { // the configuration that names this node is in the snapshot
		membership = health.BeingAdded.Of()
	}
	if why := r.cluster.LeftBehind(); why != "" {
		membership = health.NoMember.Of(why)
	}
	who, known := r.Leader()
	leader, caughtUp := health.NoLeader.Unless(known), health.NotCaughtUp.Unless(r.caughtUp.Load() != nil)
	// If a check fails only because an earlier one has failed, it gives no advice. The advice would not fit the real
	// cause.
	if !known && membership.OK && stopped == "" {
		why, _ := r.cluster.WhyNoLeader()
		leader = health.LostLeader.Of(why)
	}
	if known && !caughtUp.OK {
		caughtUp = health.CatchesUp.Of(r.whyBehind(who.ID))
	}
	running, disk := health.NotRunning.Unless(stopped == "", stopped), health.NearlyFull.Unless(!r.cfg.Disk.Full())
	checks := slices.Concat([]kv.Check{running, membership, leader, caughtUp, disk},
		r.servingCheck(), r.takeoverCheck(), r.certificateCheck(), r.sourceCheck())
	return append(checks, r.voteCheck(membership.OK, checks)...)
}

// Nonvoter reports whether this node is a member that does not vote.
func (r *Replica) Nonvoter() bool {
	return slices.ContainsFunc(r.consensus.Configuration(), func(s roster.Server) bool { return s.ID == r.cfg.ServerID && !s.Voter })
}

// Revision returns the newest revision that this node has applied.
func (r *Replica) Revision() kv.Revision { return r.fsm.Info().Revision }

// FeatureLevel returns the cluster's feature level as far as this node has applied it.
func (r *Replica) FeatureLevel() uint64 { return r.fsm.Info().Level }

// Now returns the time of day. A node that has not heard it since its start asks the leader. After an error, the write
// that needs the time was not applied.
func (r *Replica) Now(ctx context.Context) (time.Time, error) {
	if _, ok := r.fsm.ClusterTime(); !ok {
		if err := r.whileServing(ctx, r.learnTime); err != nil {
			return time.Time{}, notApplied(err)
		}
	}
	now, _ := r.fsm.TimeOfDay()
	return now, nil
}

// learnTime waits until this node knows the cluster time. The leader sends the time with a read index. A leader that
// was just elected doesn't; learnTime then waits until this node has applied the log, which contains the time too.
func (r *Replica) learnTime(ctx context.Context) error {
	index, _, err := r.readIndex(ctx, time.Now())
	if _, known := r.fsm.ClusterTime(); known || err != nil {
		return err
	}
	return r.waitApplied(ctx, index)
}

// Settings returns the cluster settings that this node has applied. Before a cluster exists, it returns those
// of this node's configuration.
func (r *Replica) Settings() kv.ClusterSettings {
	if i := r.fsm.Info(); i.ClusterID != "" {
		return i.Settings
	}
	return r.cfg.Settings
}
