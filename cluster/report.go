package cluster

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// Report is a node's status and readiness, as it sends them to other nodes.
type Report struct {
	Status kv.Status  `json:"status"`
	Checks []kv.Check `json:"checks"`
	// Activity and Backups are optional.
	Activity *kv.Activity     `json:"activity,omitempty"`
	Backups  *kv.BackupStatus `json:"backups,omitempty"`
}

// ReportWith sets the function that returns this node's report. Until then the node counts as not responding.
func (c *Cluster) ReportWith(report func() Report) { c.report.Store(&report) }

func (c *Cluster) onReport(context.Context, empty) (Report, error) {
	report := c.report.Load()
	if report == nil {
		return Report{}, kv.Errorf(kv.CodeNotFound, "this node has no report yet")
	}
	return (*report)(), nil
}

// Reports asks every server of the Raft configuration for its report, and returns them ordered by name. It waits until ctx
// ends for servers that don't respond.
func (c *Cluster) Reports(ctx context.Context) []kv.NodeReport {
	out := forEachServer(ctx, c, c.askReport)
	slices.SortFunc(out, func(a, b kv.NodeReport) int {
		return cmp.Or(strings.Compare(a.ID, b.ID), strings.Compare(a.ServerID, b.ServerID))
	})
	return out
}

func (c *Cluster) askReport(ctx context.Context, s roster.Server) kv.NodeReport {
	n := kv.NodeReport{ID: c.nameOf(s.ID), ServerID: s.ID}
	asked := time.Now()
	var r Report
	var err error
	if s.ID == c.cfg.ServerID {
		r, err = c.onReport(ctx, empty{})
	} else {
		err = c.call(ctx, c.Target(s.ID), pathReport, nil, &r)
	}
	if err == nil {
		n.Responded, n.Status, n.Checks, n.Activity, n.Backups = true, &r.Status, r.Checks, r.Activity, r.Backups
		return n
	}
	f := c.examine(ctx, s)
	contact, _ := c.cfg.Consensus.LastContact(s.ID)
	if ctx.Err() != nil && contact.After(asked) {
		f.problem = health.Late.Of(n.ID, c.cfg.Name)
	}
	n.Finding = cmp.Or(f.problem, health.Intermittent.Of(n.ID)) // this node does not examine itself
	n.Problem, n.Remedy, n.OtherCluster, n.Seceded = health.Text(n.Finding), n.Finding.Remedy, f.cluster, f.seceded
	return n
}

// Installing returns the progress of the snapshot that this node receives, or nil if it receives none.
func (c *Cluster) Installing() *kv.Install { return c.cfg.Status().Install }

// nameOf returns the name of a server's node, or the server id if the name is unknown.
func (c *Cluster) nameOf(serverID string) string { return cmp.Or(c.describe(serverID).ID, serverID) }

// ReportTimeout is a time within which a healthy member sends its report.
const ReportTimeout = 1500 * time.Millisecond

const (
	// clockGrace is how long Clocks waits for more voters after a majority has responded.
	clockGrace = 50 * time.Millisecond
	// clockSkewGrace is how much longer it waits if those clocks differ by more than a second.
	clockSkewGrace = time.Second
)

// Clocks returns the wall clocks of the voters that respond, including this node's clock.
// It corrects them to the same instant, with half the round-trip time as the delay of a
// response. It does not wait for all voters, because writes wait for it, and a leader that
// has just failed never responds. It takes at most Timing.Call.
func (c *Cluster) Clocks(ctx context.Context) []time.Time {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	voters := c.Voters()
	responses := make(chan *time.Duration, len(voters))
	for _, s := range voters {
		wg.Go(func() { responses <- c.clockOffset(ctx, s.ID) })
	}
	var offsets []time.Duration
	var enough <-chan time.Time
	for pending, patient := len(voters), false; pending > 0; {
		select {
		case off := <-responses:
			pending--
			if off == nil {
				continue
			}
			offsets = append(offsets, *off)
			if len(offsets) == quorum(len(voters)) {
				enough = time.After(clockGrace)
			}
		case <-enough:
			// If the clocks differ, wait for another voter, so that the median is reliable.
			if patient || slices.Max(offsets)-slices.Min(offsets) <= time.Second {
				pending = 0
			}
			patient, enough = true, time.After(clockSkewGrace)
		}
	}
	cancel()
	wg.Wait()
	now := c.cfg.WallClock()
	out := make([]time.Time, len(offsets))
	for i, off := range offsets {
		out[i] = now.Add(off)
	}
	return out
}

// clockOffset returns how far the clock of a server is ahead of this node's, or nil if the server does not respond.
func (c *Cluster) clockOffset(ctx context.Context, serverID string) *time.Duration {
	if serverID == c.cfg.ServerID {
		return new(time.Duration)
	}
	start, own := time.Now(), c.cfg.WallClock()
	var a clockResponse
	if err := c.call(ctx, c.Target(serverID), pathClock, nil, &a); err != nil {
		return nil
	}
	return new(time.Unix(0, a.UnixNano).Sub(own.Round(0).Add(time.Since(start) / 2)))
}
