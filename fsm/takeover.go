package fsm

import "github.com/settkv/sett/internal/state/command"

// permitTakeover is like PermitAlways, but holds only until the cluster has the id of a cluster of etcd.
const permitTakeover Permit = "t"

// TakeoverPermit returns the permit for commands that copy etcd's data. From the fourth feature level on, none of them
// takes effect after the command of EncodeEtcdID, so a slow copy can't overwrite the changes of clients.
func (f *FSM) TakeoverPermit() Permit {
	if f.pub.Load().Level < command.FourthLevel {
		return PermitAlways
	}
	return permitTakeover
}
