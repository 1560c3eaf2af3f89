package replica

import (
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/logging"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/setup"
)

// needsTokens reports whether callers need a token while this node has applied a.
//
// Invariant (secure is never open): every session gets its permissions in Session.now, which asks here. For a secure
// node the result depends on its setting alone, so no command, snapshot or empty disk can change it. A node without the
// setting does the same while it sees a secure one in a new cluster.
func (r *Replica) needsTokens(a fsm.Access) bool {
	return r.cfg.Secure || a.Enabled() || r.cluster.SecureNode() != "" && r.isNew()
}

// isNew reports whether the cluster has never had a key. Otherwise an open cluster has clients without tokens, and the
// setting of one node must not lock them out of all nodes for good.
func (r *Replica) isNew() bool { return r.Revision() <= 1 }

// checkStaysSecure rejects a change that turns tokens off in a cluster with a secure node.
func (r *Replica) checkStaysSecure(c kv.AccessChange) error {
	if node := r.cluster.SecureNode(); node != "" && c.Edit != nil && c.Edit.Kind == kv.EditDisable {
		return kv.NotApplied(kv.CodeConflict, "authentication stays on, because the node %s has the setting secure; "+
			"restart all nodes without it first", node)
	}
	return nil
}

// keepTokensOn turns tokens on in the replicated state, if the cluster is new or all its members are secure. This node
// does not depend on that. Backups and standbys do, and so do members that lack the setting.
func (r *Replica) keepTokensOn() {
	const retry = 50 * time.Millisecond
	warnings := logging.Limiter{Every: time.Minute}
	for pause := time.Duration(0); wait.For(r.life, pause); {
		if !r.shouldTurnTokensOn() {
			pause = wait.UntilTick(freshPeriod)
			continue
		}
		pause = retry
		if _, known := r.Leader(); !known {
			continue
		}
		if err := r.turnTokensOn(); err != nil && r.serve.Err() == nil {
			pause = freshPeriod
			if warnings.Allow("") {
				r.log.Warn("could not turn tokens on for the whole cluster yet; this node requires them", "error", err)
			}
		}
	}
}

func (r *Replica) shouldTurnTokensOn() bool {
	return !r.fsm.Access().Enabled() && (r.isNew() || r.cluster.AllSecure())
}

func (r *Replica) turnTokensOn() error {
	ctx, cancel := context.WithTimeout(r.life, time.Minute)
	defer cancel()
	if err := r.whileServing(ctx, r.catchUp); err != nil || !r.shouldTurnTokensOn() {
		return err
	}
	_, err := r.Own().ChangeAccess(ctx, setup.RequireTokens(stateOf(r.fsm.Access())), kv.Idempotency{}, &request.Trace{})
	switch {
	case err == nil:
		r.log.Info("turned tokens on for the whole cluster, because this node is secure; sett init makes one")
	case errors.Is(err, kv.ErrConflict) && r.catchUp(ctx) == nil && r.fsm.Access().Enabled(): // another node was first
		return nil
	}
	return err
}
