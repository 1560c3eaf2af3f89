package fsm

import (
	"time"

	"github.com/settkv/sett/kv"
)

// Elapsed returns the cluster time.
//
// Deprecated: Use ClusterTime.
func (f *FSM) Elapsed() (now time.Time, ok bool) { return f.ClusterTime() }

// Hear sets this node's clock.
//
// Deprecated: Use ObserveLeaderTime.
func (f *FSM) Hear(stamp uint64, asked time.Time) { f.ObserveLeaderTime(stamp, asked) }

// DeletedBytes estimates the size in bytes of the commit that applies tx.
//
// Deprecated: Use Cost.
func (f *FSM) DeletedBytes(tx kv.Txn) (int64, error) {
	c, err := f.Cost(tx, 0)
	return c.DiskBytes, err
}
