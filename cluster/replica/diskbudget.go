package replica

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/kv"
)

const (
	// plentyBytes is more than the largest transaction writes.
	plentyBytes = 1 << 30
	// spareBytes is the space that a disk has for small writes in flight as long as it is not nearly full.
	spareBytes = 8 << 20
	// unknownOutcomeHold is how long the reservation of a write with an unknown outcome stays, because the write may
	// still be applied.
	unknownOutcomeHold = 10 * time.Second
)

// diskBudget tracks the free space on the voters' disks. Each transaction reserves the space that it needs until it is
// applied. Deletes do so too, because they write history and tombstones before compaction frees any space. All sizes
// are bytes of commits.
type diskBudget struct {
	own func() int64 // returns the free space of this node's disk

	quorumFull atomic.Bool // at the last query, too few voters had disk space for growth
	voterFull  atomic.Bool // at the last query, some voter had none
	restores   restoreSpace

	mu     sync.Mutex
	others *int64 // the smallest free space of the other voters at the last query; nil if none responded
	// inFlight is the sum of the reservations in flight, and spare that of those that were taken from spareBytes.
	inFlight, spare int64
	// growing is the sum of the GrowthBytes of all reservations so far, and grown that of those that have ended.
	growing, grown int64
	// released is the sum of the lasting reservations that have ended (see reserveLocked). before is the part of it
	// that the other voters had applied at the last query. Their reported free space already includes that part.
	released, before int64
	// next becomes before once the other voters have applied its index.
	next appliedClaims
}

// appliedClaims is a value of diskBudget.released with a log index. A voter that has applied index has applied all
// writes that this value counts.
type appliedClaims struct {
	released int64
	index    uint64
}

// survey calls statuses, which queries the voters, and records their free space. It returns the result of
// statuses.
func (r *diskBudget) survey(statuses func() []cluster.ServerStatus) []cluster.ServerStatus {
	r.mu.Lock()
	now := appliedClaims{released: r.released}
	r.mu.Unlock()
	servers := statuses()
	growth := cluster.RoomForGrowth(servers)
	r.quorumFull.Store(!growth)
	r.voterFull.Store(slices.ContainsFunc(servers, func(s cluster.ServerStatus) bool {
		return s.Voter && s.Answered && (s.DiskFull || s.Room <= 0)
	}))
	var others *int64
	applied := uint64(math.MaxUint64) // the lowest applied index of the other voters
	for i := range servers {
		s := &servers[i]
		switch {
		case !s.Voter || !s.Answered:
		case s.Role == kv.RoleLeader:
			now.index = s.AppliedIndex
		case growth && (s.DiskFull || s.Room <= 0): // a quorum has space without this voter, so no write waits for it
		default:
			applied = min(applied, s.AppliedIndex)
			if others == nil || s.Room < *others {
				others = &s.Room
			}
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.others = others
	// A voter that is behind has yet to write what the leader has written.
	switch {
	case applied >= now.index:
		r.before, r.next = now.released, now
	case applied >= r.next.index:
		r.before, r.next = r.next.released, now
	}
	return servers
}

// left returns how many bytes can still be reserved on every voter.
func (r *diskBudget) left() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.leftLocked()
}

func (r *diskBudget) leftLocked() int64 {
	left := r.own()
	if r.others != nil {
		left = min(left, *r.others-(r.released-r.before))
	}
	return left - r.inFlight
}

// capacity returns the smallest free space of a voter, without regard to reservations.
func (r *diskBudget) capacity() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.others != nil {
		return min(r.own(), *r.others)
	}
	return r.own()
}

// mark returns the value for need.since. Call it before a cost is measured.
func (r *diskBudget) mark() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.grown
}

// need describes the disk space that a write needs.
type need struct {
	fsm.Cost
	since int64 // diskBudget.grown before the cost was measured
}

// claim reserves the space for n. ok is false if a voter has too little free space. The caller must call release with the
// error of the write.
func (r *diskBudget) claim(n need) (release func(error), ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	left := r.leftLocked() - n.DiskBytes
	if n.Measured { // the measurement has missed the keys of the writes that were in flight
		left -= r.growing - n.since
	}
	if left < 0 {
		return nil, false
	}
	// If there is plenty of space, end the reservation as soon as the leader has applied the write. A voter may apply
	// nothing for hours, because it installs a snapshot or its disk hangs, and lasting reservations would add up until
	// it seemed full.
	return r.reserveLocked(&r.inFlight, n.Cost, left < plentyBytes), true
}

// claimSpare is like claim, but takes the space from spareBytes and measures nothing. No disk may be nearly full.
func (r *diskBudget) claimSpare(c fsm.Cost) (release func(error), ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.spare+c.DiskBytes > spareBytes {
		return nil, false
	}
	return r.reserveLocked(&r.spare, c, false), true
}

// reserveLocked adds c to sum until the write has ended. With lasting, the other voters keep the reservation until they
// have applied the write.
func (r *diskBudget) reserveLocked(sum *int64, c fsm.Cost, lasting bool) (release func(error)) {
	*sum += c.DiskBytes
	r.growing += c.GrowthBytes
	return whenDecided(func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		*sum -= c.DiskBytes
		r.grown += c.GrowthBytes
		if lasting {
			r.released += c.DiskBytes
		}
	})
}

// whenDecided returns a release function that calls end, after unknownOutcomeHold if the outcome of the write is unknown.
func whenDecided(end func()) (release func(error)) {
	return func(err error) {
		if err != nil && kv.AsError(err).Outcome == kv.OutcomeUnknown {
			time.AfterFunc(unknownOutcomeHold, end)
			return
		}
		end()
	}
}
