package fsm

import (
	"time"

	"github.com/settkv/sett/internal/state/codec"
)

// Lead starts the leader's clock: Stamp advances from the cluster time that this node knows.
func (f *FSM) Lead() { f.clock.Lead(f.pub.Load().Clock) }

// Follow stops the leader's clock.
func (f *FSM) Follow() { f.clock.Follow() }

// Stamp returns the cluster time in milliseconds if this node leads, else 0. It advances by the monotonic clock only.
func (f *FSM) Stamp() uint64 { return f.clock.Stamp() }

// ObserveLeaderTime sets this node's clock to a Stamp that the leader took after asked. The stamps in the log can't be used
// for that, because a node that was down receives them late.
func (f *FSM) ObserveLeaderTime(stamp uint64, asked time.Time) { f.clock.Observe(stamp, asked) }

// ClusterTime returns the cluster time. It lags behind the leader by the time that the last stamp took to reach this node. ok
// is false until this process has observed a leader's time or has led.
func (f *FSM) ClusterTime() (now time.Time, ok bool) {
	ms, ok := f.clock.Now()
	return codec.TimeOf(ms), ok
}
