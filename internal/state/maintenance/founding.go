package maintenance

import (
	"context"
	"slices"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
)

const (
	// foundersWait bounds how long the first leader waits for founders that are still starting. It asks them again after
	// foundersPause.
	foundersWait  = 3 * time.Second
	foundersPause = 20 * time.Millisecond
)

// FoundingCommands returns the commands that give a new cluster its identity, its feature level, and the settings from the
// configuration of this node, which is the first leader. It returns none if the cluster has an identity.
//
// They belong before the first request. The level can't rise while a member is down, so a cluster that served first and then
// lost a member would have no leases.
func (j *Jobs) FoundingCommands(ctx context.Context) [][]byte {
	if j.cfg.FSM.Info().ClusterID != "" {
		return nil
	}
	s := j.cfg.Settings
	s.UndoWindow, s.UndoWindowBytes = 0, 0 // see levelCommands
	identity := fsm.EncodeInit(j.cfg.Cluster.ClusterID(), j.cfg.ClusterName, s)
	return append([][]byte{identity}, j.levelCommands(j.awaitFounders(ctx))...)
}

// awaitFounders returns the statuses of all servers once each has reported its level, or after foundersWait.
func (j *Jobs) awaitFounders(ctx context.Context) []cluster.ServerStatus {
	for end := time.Now().Add(foundersWait); ; {
		servers := j.cfg.Cluster.Statuses(ctx)
		missing := slices.ContainsFunc(servers, func(s cluster.ServerStatus) bool { return s.Level == 0 })
		if !missing || time.Now().After(end) || !sleep.For(ctx, foundersPause) {
			return servers
		}
	}
}

// raiseLevel proposes the levelCommands. It founds the cluster instead, if the consensus layer has not asked for the
// FoundingCommands.
func (j *Jobs) raiseLevel(ctx context.Context, servers []cluster.ServerStatus) error {
	old := j.cfg.FSM.Info().Level
	cmds := j.FoundingCommands(ctx)
	if cmds == nil {
		cmds = j.levelCommands(servers)
	}
	for _, cmd := range cmds {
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
// servers support. The level does not rise while a server does not respond.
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
		level = min(level, s.Level)
		first.MaxRevisionKeys = min(first.MaxRevisionKeys, s.MaxRevisionKeys)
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
	if cmd := fsm.EncodeInit(j.cfg.Cluster.ClusterID(), j.cfg.ClusterName, first); fsm.CommandLevel(cmd) <= max(level, info.Level) {
		cmds = append(cmds, cmd)
	}
	return cmds
}

// listDeepQueues completes the rise to feature.DeepQueues. It has its own goroutine, because it reads all keys.
func (j *Jobs) listDeepQueues(ctx context.Context) {
	for sleep.For(ctx, sleep.UntilTick(surveyPeriod)) {
		level := j.cfg.FSM.Info().Level
		cmd, err := j.cfg.FSM.FindDeepQueues(ctx)
		if cmd != nil {
			_, err = j.propose(ctx, cmd)
		}
		if err == nil && level >= feature.DeepQueues {
			return
		}
		if err != nil {
			j.logFailure("list the queues", err)
			sleep.For(ctx, compactPeriod)
		}
	}
}
