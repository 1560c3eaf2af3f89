package fsm

import (
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/state/command"
)

// permitTakeover is like PermitAlways, but holds only until the cluster has the id of a cluster of etcd.
const permitTakeover Permit = "t"

// TakeoverPermit returns the permit for commands that copy etcd's data. From the fourth feature level on, none of them
// takes effect after the command of EncodeEtcdID, so a slow copy can't overwrite the changes of clients.
func (f *FSM) TakeoverPermit() Permit {
	if f.pub.Load().Level < feature.TakeoverEnd {
		return PermitAlways
	}
	return permitTakeover
}

// EncodeTakeover is EncodeEtcdID. From the fourth feature level on, the command also stores the result of EtcdEnd.
func (f *FSM) EncodeTakeover(id, term, index uint64) []byte {
	if f.pub.Load().Level < feature.TakeoverEnd {
		return EncodeEtcdID(id)
	}
	end := command.EtcdEntry{Term: term, Index: index}
	return command.OfJSON(command.KindInit, command.Init{EtcdID: id, EtcdEnd: end})
}

// EtcdEnd returns the last entry of etcd's log that the cluster has taken over, or zeros if that is unknown.
func (f *FSM) EtcdEnd() (term, index uint64) {
	end := f.pub.Load().etcdEnd
	return end.Term, end.Index
}
