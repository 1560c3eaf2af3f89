package maintenance

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// foundersWait bounds how long the first leader waits for founders that are still starting. It asks them again after
	// foundersPause.
	foundersWait  = 3 * time.Second
	foundersPause = 20 * time.Millisecond
)

// FoundingCommands returns the commands that a cluster needs before its first request. A new cluster gets its identity,
// its feature level, and the settings from the configuration of this node, which is the first leader. A cluster of an
// older version rises to feature.Floor.
//
// Invariant (no lockout): it blocks while a member responds that could not follow that rise, so the leader never serves
// beside one. Members that are down don't count, because a majority must be able to serve.
func (j *Jobs) FoundingCommands(ctx context.Context) (cmds [][]byte) {
	info := j.cfg.FSM.Info()
	if info.ClusterID != "" && info.Level >= feature.Floor {
		return nil
	}
	if info.ClusterID == "" {
		s := j.cfg.Settings
		s.UndoWindow, s.UndoWindowBytes = 0, 0 // see levelCommands
		cmds = append(cmds, fsm.EncodeInit(j.cfg.Cluster.ClusterID(), j.cfg.ClusterName, s))
	}
	for {
		servers := j.awaitFounders(ctx)
		if !slices.ContainsFunc(servers, cluster.ServerStatus.IsBelowFloor) {
			return append(cmds, j.levelCommands(servers)...)
		}
		if !wait.For(ctx, surveyPeriod) {
			return nil
		}
	}
}

// awaitFounders returns the statuses of all servers once each has reported its level, or after foundersWait.
func (j *Jobs) awaitFounders(ctx context.Context) []cluster.ServerStatus {
	for end := time.Now().Add(foundersWait); ; {
		servers := j.cfg.Cluster.Statuses(ctx)
		missing := slices.ContainsFunc(servers, func(s cluster.ServerStatus) bool { return s.Level == 0 })
		if !missing || time.Now().After(end) || !wait.For(ctx, foundersPause) {
			return servers
		}
	}
}

// raiseLevel proposes the levelCommands.
func (j *Jobs) raiseLevel(ctx context.Context, servers []cluster.ServerStatus) error {
	old := j.cfg.FSM.Info().Level
	for _, cmd := range j.levelCommands(servers) {
		if _, err := j.propose(ctx, cmd); err != nil {
			return err
		}
		if level := j.cfg.FSM.Info().Level; level > old {
			old = level
			j.cfg.Logger.Info("the cluster's feature level has risen, because all members support the new one", "feature_level", level)
		}
	}
	return nil
}

// levelCommands returns the commands that raise the cluster's feature level to the highest one that the versions of all
// servers support. Beyond feature.Floor, the level does not rise while a server does not respond.
//
// They also give the settings of the third level their first values. Every server applies every delete, so the lowest
// MaxRevisionKeys that they report counts. Only a new cluster gets an undo window: an upgrade must not keep deleted data for
// longer than the operator has set.
func (j *Jobs) levelCommands(servers []cluster.ServerStatus) (cmds [][]byte) {
	if len(servers) == 0 {
		return nil
	}
	info, level := j.cfg.FSM.Info(), uint64(fsm.Level)
	first := kv.ClusterSettings{MaxRevisionKeys: kv.MaxRevisionKeysBound, UndoWindowBytes: j.cfg.Settings.UndoWindowBytes}
	for _, s := range servers {
		level = min(level, max(s.Level, feature.Floor))
		first.MaxRevisionKeys = min(first.MaxRevisionKeys, cmp.Or(s.MaxRevisionKeys, j.cfg.Settings.MaxRevisionKeys))
	}
	if level > info.Level {
		cmds = append(cmds, fsm.EncodeLevel(level))
	}
	if info.Settings.MaxRevisionKeys != 0 || first.MaxRevisionKeys == 0 {
		return cmds
	}
	if j.cfg.Cluster.FormedWithUndo() || info.Revision == 1 {
		first.UndoWindow = j.cfg.Settings.UndoWindow
		if info.ClusterID != "" { // a retention that was lowered meanwhile lowers the window too
			first.UndoWindow = kv.SettingsChange{HistoryRetention: &info.Settings.HistoryRetention}.Apply(j.cfg.Settings).UndoWindow
		}
	}
	return append(cmds, fsm.EncodeInit(j.cfg.Cluster.ClusterID(), j.cfg.ClusterName, first))
}

// listDeepQueues completes the rise to feature.DeepQueues. It has its own goroutine, because it reads all keys.
func (j *Jobs) listDeepQueues(ctx context.Context) {
	for wait.For(ctx, wait.UntilTick(surveyPeriod)) {
		cmd, err := j.cfg.FSM.FindDeepQueues(ctx)
		if cmd != nil {
			_, err = j.propose(ctx, cmd)
		}
		if err == nil {
			return
		}
		j.logFailure("list the queues", err)
		wait.For(ctx, compactPeriod)
	}
}
