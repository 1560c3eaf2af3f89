package status

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// electionTime is how long health --cluster waits for a quorum, so that an election does not count as its loss.
	electionTime = 3 * time.Second
	healthPause  = 250 * time.Millisecond

	unknownMargin = "it has not said how many voters may fail, which needs a valid token"
)

// Health returns the health of a cluster and a sentence about it, or an error unless it has a quorum. Without a valid
// token it learns only that, and no margin. The caller must judge the findings; see Verdict.
func (c *Surveyor) Health(ctx context.Context) (*kv.ClusterHealth, string, error) {
	began := time.Now()
	for {
		s := c.surveyOnce(ctx)
		if s.Best != nil && s.Best.Health != nil && s.Best.Health.Quorum {
			return s.summarize()
		}
		w := s.witness()
		if w != nil && w.Quorum.OK {
			sentence := "ready: " + w.Node + " has a leader; " + unknownMargin
			return &kv.ClusterHealth{Quorum: true, Nodes: []kv.NodeReport{}}, sentence, CheckStandby(ctx, c.Client)
		}
		if time.Since(began) < min(electionTime, c.Timeout/3) && wait.For(ctx, healthPause) {
			continue
		}
		if s.Best == nil && w != nil {
			return nil, "", fmt.Errorf("no quorum is confirmed by %s (%s)", w.Node, w.Quorum.Detail)
		}
		if i := slices.IndexFunc(s.reports, cannotServe); s.Best == nil && i >= 0 {
			return nil, "", fmt.Errorf("no quorum is confirmed, and %s is not ready (%s); with a valid token this "+
				"command can tell whether the other nodes commit", s.reports[i].Node, cli.Line(s.reports[i].NotReady))
		}
		if s.Best == nil {
			return nil, "", fmt.Errorf("no quorum is confirmed: %s", cli.Line(s.failure()))
		}
		return nil, "", fmt.Errorf("the cluster is not available, says %s: %s", s.Best.Node, s.NoQuorum())
	}
}

// witness returns a ready node that has checked the quorum without a token, or nil. It prefers one that confirms it.
func (s View) witness() (best *client.EndpointReport) {
	for i := range s.reports {
		if r := &s.reports[i]; r.Quorum != nil && (best == nil || r.Quorum.OK) {
			best = r
		}
	}
	return best
}

func isStandby(r *client.EndpointReport) bool {
	return r.Status != nil && r.Status.Standby.Phase != kv.StandbyNone
}

func cannotServe(r client.EndpointReport) bool { return r.CannotServe }

// summarize returns the result of Health for a cluster with a quorum.
func (s View) summarize() (*kv.ClusterHealth, string, error) {
	i := slices.IndexFunc(s.reports, func(r client.EndpointReport) bool {
		return s.foreign(&r) && r.Health != nil && r.Health.Quorum
	})
	if i >= 0 && (isStandby(s.Best) || isStandby(&s.reports[i])) {
		return nil, "", errors.New("one cluster is a standby; check each site alone: " + s.Conflicts()[0])
	}
	if i >= 0 {
		return nil, "", errors.New("both clusters accept writes: " + s.Conflicts()[0])
	}
	h, ready := s.Best.Health, 0
	if h.Margin == nil {
		return nil, "", errors.New(s.Best.Node + " is too old for this command: " + feature.HowToUpgrade)
	}
	for _, n := range h.Nodes {
		if n.Responded && failedChecks(n.Checks) == "" {
			ready++
		}
	}
	h.Findings = s.Findings()
	return h, fmt.Sprintf("ready: the cluster has a quorum, and %d of %d members are ready; %s",
		ready, len(h.Nodes), Tolerance(*h.Margin)), nil
}
