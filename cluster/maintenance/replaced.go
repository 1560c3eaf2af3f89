package maintenance

import (
	"context"
	"slices"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/kv"
)

// The data that the newest restore has replaced may be the only copy of acknowledged writes, so only its age ends it.
// The data sets before it are the oldest part of the history, and get the part of the budget that the rest leaves.
// Example: a job restores 300 MiB each hour, the budget is 1 GiB, and the history since the last restore has 200 MiB.
// The cluster then keeps the newest replaced data set and two older ones.

// unkeptReplaced returns the revision of the newest restore whose replaced data must be discarded, or 0.
func (j *Jobs) unkeptReplaced(servers []cluster.ServerStatus) kv.Revision {
	f, s := j.cfg.FSM, j.store.Settings()
	servers = slices.Clone(servers)
	for i := range servers {
		servers[i].Voter = true // a read replica stores every data set too
	}
	budget := min(s.ReplacedBudget(), windowRoom(servers))
	budget -= min(budget, f.Info().HistoryBytes)
	now, kept := f.Stamp(), uint64(s.RestoreUndoWindow().Milliseconds())
	return max(f.ReplacedBefore(now-min(now, kept)), f.ReplacedBeyond(budget))
}

// forgetAttempt is the last attempt to discard replaced data. A pin or an error may have kept that data.
type forgetAttempt struct {
	rev kv.Revision
	at  time.Time
}

// forgetReplaced discards the replaced data that is too old, or that exceeds the budget or the disks of the servers.
// It runs after each survey, because a series of restores can fill a disk within a compactPeriod.
func (j *Jobs) forgetReplaced(ctx context.Context, servers []cluster.ServerStatus, last *forgetAttempt) error {
	rev := j.unkeptReplaced(servers)
	if rev == 0 || rev == last.rev && time.Since(last.at) < compactPeriod {
		return nil
	}
	*last = forgetAttempt{rev, time.Now()}
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	// A new leader may not have applied a longer window or a bigger budget yet.
	if err := j.store.Confirm(ctx); err != nil || j.unkeptReplaced(servers) < rev {
		return err
	}
	_, err := j.propose(ctx, fsm.EncodeForgetReplaced(rev))
	return err
}
