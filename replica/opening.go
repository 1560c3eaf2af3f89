package replica

// UntilOpen is like Own, but the cluster rejects the session's commands once SetEtcdID has completed a takeover.
func (r *Replica) UntilOpen() *Session {
	s := r.Own()
	s.permit = r.fsm.TakeoverPermit()
	return s
}

// takingOver reports whether this node keeps clients out until the cluster has the data of etcd.
func (r *Replica) takingOver() bool { return r.takeoverCheck() != nil }
