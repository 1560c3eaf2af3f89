package replica

import (
	"slices"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/fsm"
)

// UntilOpen is like Own, but the cluster rejects the session's commands once CompleteTakeover has succeeded.
func (r *Replica) UntilOpen() *Session {
	s := r.Own()
	s.permit = fsm.PermitTakeover
	return s
}

// takingOver reports whether the cluster keeps clients out until it has the data of etcd. That ends with the first
// member that serves, even if this one can't.
func (r *Replica) takingOver() bool {
	serves := func(s cluster.ServerStatus) bool { return s.Answered && s.Etcd == nil }
	return r.takeoverCheck() != nil &&
		(r.fsm.Info().EtcdID == 0 || !slices.ContainsFunc(r.cluster.Statuses(r.life), serves))
}
