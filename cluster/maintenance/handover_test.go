package maintenance

import (
	"testing"
	"time"

	"github.com/settkv/sett/cluster"
)

// TestSlowDiskNeedsABetterOne: a leader gives its leadership up only if its disk stays slow, and only to a healthy voter
// whose disk is much faster.
func TestSlowDiskNeedsABetterOne(t *testing.T) {
	const ms = time.Millisecond
	type disks [3]time.Duration // what a write takes; 0: the server writes nothing
	hiccup := func(round int) disks {
		if round%(slowReports+1) < slowReports-1 {
			return disks{300 * ms, 2 * ms, 3 * ms}
		}
		return disks{2 * ms, 2 * ms, 3 * ms}
	}
	always := func(d disks) func(int) disks { return func(int) disks { return d } }
	for _, c := range []struct {
		name  string
		disks func(round int) disks
		spoil func(*cluster.ServerStatus)
		want  string
	}{
		{name: "slow", disks: always(disks{300 * ms, 3 * ms, 2 * ms}), want: "c"},
		{name: "two slow", disks: always(disks{300 * ms, 290 * ms, 20 * ms}), want: "c"},
		{name: "all slow", disks: always(disks{300 * ms, 290 * ms, 100 * ms})},
		{name: "slow enough for nobody", disks: always(disks{40 * ms, ms, ms})},
		{name: "hiccups", disks: hiccup},
		{name: "idle", disks: always(disks{0, 2 * ms, 2 * ms})},
		{name: "nobody known", disks: always(disks{300 * ms, 0, 0})},
		{name: "followers have no vote", disks: always(disks{300 * ms, ms, ms}), spoil: func(s *cluster.ServerStatus) { s.Voter = false }},
		{name: "followers are full", disks: always(disks{300 * ms, ms, ms}), spoil: func(s *cluster.ServerStatus) { s.DiskFull = true }},
		{name: "followers are silent", disks: always(disks{300 * ms, ms, ms}), spoil: func(s *cluster.ServerStatus) { s.Answered = false }},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDiskWatch("a")
			servers := []cluster.ServerStatus{{ServerID: "a"}, {ServerID: "b"}, {ServerID: "c"}}
			for round := range 3 * slowReports {
				got := ""
				for i, write := range c.disks(round) {
					s := &servers[i]
					s.Voter, s.Answered = true, true
					if c.spoil != nil && i > 0 {
						c.spoil(s)
					}
					if write > 0 {
						s.LogWrites, s.LogWriteTime = s.LogWrites+3, s.LogWriteTime+3*write
					}
				}
				if next := d.successor(servers); next != nil {
					got = next.ServerID
				}
				// The first report shows nothing, because there is none before it.
				if want := map[bool]string{true: c.want}[round > 0 && round%slowReports == 0]; got != want {
					t.Fatalf("report %d: the next leader is %q, want %q", round, got, want)
				}
			}
		})
	}
}

// TestHangingWriteIsSlow: a write that does not end counts by the time that it has taken so far.
func TestHangingWriteIsSlow(t *testing.T) {
	d := newDiskWatch("a")
	for round := range slowReports + 1 {
		servers := []cluster.ServerStatus{
			{ServerID: "a", Voter: true, Answered: true, Status: cluster.Status{LogWrites: 7, LogWriteTime: time.Duration(round) * 500 * time.Millisecond}},
			{ServerID: "b", Voter: true, Answered: true, Status: cluster.Status{LogWrites: uint64(min(1, round)), LogWriteTime: time.Duration(min(1, round)) * time.Millisecond}},
		}
		if next := d.successor(servers); (next != nil) != (round == slowReports) {
			t.Fatalf("report %d: the next leader is %v", round, next)
		}
	}
}

// TestFullLeaderNeedsAQuorumWithFreeSpace: a leader with a full disk gives its leadership up only if that lets the cluster grow.
func TestFullLeaderNeedsAQuorumWithFreeSpace(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(a, b, c *cluster.ServerStatus)
		want   string
	}{
		{"most free space", func(_, _, _ *cluster.ServerStatus) {}, "c"},
		{"the one with most space lags", func(_, _, c *cluster.ServerStatus) { c.AppliedIndex-- }, "b"},
		{"only the leader has applied everything", func(a, _, _ *cluster.ServerStatus) { a.AppliedIndex++ }, "c"},
		{"the leader has free space", func(a, b, _ *cluster.ServerStatus) { a.DiskFull, b.DiskFull = false, true }, ""},
		{"two are full", func(_, b, _ *cluster.ServerStatus) { b.DiskFull = true }, ""},
		{"one is down", func(_, b, _ *cluster.ServerStatus) { b.Answered, b.Live = false, false }, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			var servers []cluster.ServerStatus
			for i, id := range []string{"a", "b", "c"} {
				servers = append(servers, cluster.ServerStatus{
					ServerID: id, Voter: true, Answered: true, Live: true, Status: cluster.Status{AppliedIndex: 9, Room: int64(i), DiskFull: id == "a"},
				})
			}
			servers = append(servers, cluster.ServerStatus{
				ServerID: "nonvoter", Answered: true, Live: true, Status: cluster.Status{AppliedIndex: 9, Room: 100},
			})
			c.change(&servers[0], &servers[1], &servers[2])
			got := ""
			if next := successorWithSpace("a", servers); next != nil {
				got = next.ServerID
			}
			if got != c.want {
				t.Errorf("the successor is %q, want %q", got, c.want)
			}
		})
	}
}
