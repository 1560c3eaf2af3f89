package maintenance

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/settkv/sett/cluster"
)

// A leader writes every entry, so a disk that syncs slowly slows all clients down, while a follower's slow disk costs
// nothing as long as a quorum is fast. So the leader transfers leadership to a voter with a faster disk (docs/design/log.md).
const (
	// slowWrite is the mean duration from which the writes of a leader's log count as slow.
	slowWrite = 50 * time.Millisecond
	// muchFaster is how many times faster the writes of the next leader must be.
	muchFaster = 4
	// slowReports is the number of reports in a row, surveyPeriod apart, in which the leader's writes must be slow. A shorter
	// hiccup costs no leadership. Reports without a write don't count.
	slowReports = 6
	// slowPause is how long a node that has handed leadership over, and leads again, keeps it. Otherwise two nodes whose
	// disks are slow only while they lead would exchange it all the time.
	slowPause = time.Minute
)

// diskWatch compares how long the voters take to write to their Raft logs. It lives as long as this node leads.
type diskWatch struct {
	self string
	last map[string]cluster.Status // the last report of each server, by server id
	mean map[string]time.Duration  // the duration of a write between the last two reports with a write between them
	slow int                       // reports in a row in which this leader's disk was slow
}

func newDiskWatch(self string) *diskWatch {
	return &diskWatch{self: self, last: map[string]cluster.Status{}, mean: map[string]time.Duration{}}
}

// successor returns the voter that should lead because this leader's disk is slow, or nil. servers are the newest reports.
func (d *diskWatch) successor(servers []cluster.ServerStatus) *cluster.ServerStatus {
	var best *cluster.ServerStatus
	wrote := false
	for i := range servers {
		s := &servers[i]
		if !s.Answered {
			delete(d.mean, s.ServerID)
			continue
		}
		last, known := d.last[s.ServerID]
		d.last[s.ServerID] = s.Status
		if mean := meanWrite(last, s.Status); known && mean > 0 {
			d.mean[s.ServerID] = mean
			wrote = wrote || s.ServerID == d.self
		}
		mean, measured := d.mean[s.ServerID]
		if measured && s.Voter && !s.DiskFull && s.ServerID != d.self && (best == nil || mean < d.mean[best.ServerID]) {
			best = s
		}
	}
	own := d.mean[d.self]
	switch {
	case !wrote:
		return nil
	case own < slowWrite || best == nil || own < muchFaster*d.mean[best.ServerID]:
		d.slow = 0
		return nil
	}
	if d.slow++; d.slow < slowReports {
		return nil
	}
	d.slow = 0
	return best
}

// meanWrite returns the mean duration of a server's writes between two reports. It returns 0 if the server wrote
// nothing, or has restarted.
func meanWrite(last, now cluster.Status) time.Duration {
	took := now.LogWriteTime - last.LogWriteTime
	if took <= 0 || now.LogWrites < last.LogWrites {
		return 0
	}
	return took / time.Duration(max(now.LogWrites-last.LogWrites, 1))
}

// handOver hands leadership over to next, unless this node has tried that within rest. It logs why, with the attributes.
func (j *Jobs) handOver(next *cluster.ServerStatus, rest time.Duration, why string, attrs ...slog.Attr) {
	if time.Since(time.Unix(0, j.handedOver.Load())) < rest {
		return
	}
	j.cfg.Logger.LogAttrs(j.life, slog.LevelWarn, why, append(attrs, slog.String("to", next.Name))...)
	j.transfer(next)
	// A failed transfer counts too. Raft rejects writes during each attempt.
	j.handedOver.Store(time.Now().UnixNano())
}

// transfer transfers leadership to next, and logs a failure.
func (j *Jobs) transfer(next *cluster.ServerStatus) {
	// The context of the leader's background work ends with its leadership, before the transfer is complete.
	ctx, cancel := context.WithTimeout(j.life, jobTimeout)
	defer cancel()
	_, err := j.cfg.Cluster.Admin(func(context.Context) error { return nil }).Transfer(ctx, next.ServerID)
	j.logFailure("transfer leadership", err)
}

// fullPause is the shortest time between two attempts of a leader with a full disk to hand leadership over. The successor
// has free space, so it does not hand leadership back.
const fullPause = 3 * time.Second

// successorWithSpace returns the voter that should lead because the disk of the leader self is nearly full, or nil. A leader
// with a full disk rejects all growth, while a full follower is harmless as long as a quorum has free space. Without such
// a quorum no leader would do better.
func successorWithSpace(self string, servers []cluster.ServerStatus) *cluster.ServerStatus {
	full := slices.ContainsFunc(servers, func(s cluster.ServerStatus) bool { return s.ServerID == self && s.DiskFull })
	if !full || !cluster.RoomForGrowth(servers) {
		return nil
	}
	var best *cluster.ServerStatus
	for i := range servers {
		s := &servers[i]
		if !s.Voter || !s.Answered || s.DiskFull {
			continue
		}
		// A transfer to a voter that lags would fail.
		if best == nil || cmp.Or(cmp.Compare(s.AppliedIndex, best.AppliedIndex), cmp.Compare(s.Room, best.Room)) > 0 {
			best = s
		}
	}
	return best
}
