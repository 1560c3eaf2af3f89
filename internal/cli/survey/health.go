package survey

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/finding"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/cli/advice"
	"github.com/settkv/sett/kv"
)

const (
	// electionTime is how long health --cluster waits for a quorum, so that an election does not count as its loss.
	electionTime = 3 * time.Second
	// stepDownTime is the time after which no node reports readiness without a quorum.
	stepDownTime = 2 * time.Second
	healthPause  = 250 * time.Millisecond

	unknownMargin = "it has not said how many voters may fail, which needs a valid token"
)

// Health returns the health of a cluster and a sentence about it, or an error unless it has a quorum. Without a valid
// token it learns only that, and no margin. From older versions it learns only whether a node is ready. That counts as
// a quorum once it has lasted for stepDownTime. The caller must judge the findings; see Verdict.
func (c *Surveyor) Health(ctx context.Context) (*kv.ClusterHealth, string, error) {
	began := time.Now()
	for readySince := began; ; {
		asked := time.Now()
		s := c.surveyOnce(ctx)
		if s.Best != nil && s.Best.Health != nil && s.Best.Health.Quorum {
			return s.summarize()
		}
		w := s.witness()
		denied := w != nil && w.Quorum != nil && !w.Quorum.OK
		ready := w != nil && !denied
		if ready && (w.Quorum != nil || asked.Sub(readySince) >= min(stepDownTime, c.Timeout/4)) {
			sentence := "ready: " + w.Node + " has a leader; " + unknownMargin
			return &kv.ClusterHealth{Quorum: true, Nodes: []kv.NodeReport{}}, sentence, CheckStandby(ctx, c.Client)
		}
		if !ready {
			readySince = time.Now()
		}
		if (ready || time.Since(began) < min(electionTime, c.Timeout/3)) && sleep.For(ctx, healthPause) {
			continue
		}
		if s.Best == nil && denied {
			return nil, "", fmt.Errorf("no quorum is confirmed by %s: %s", w.Node, w.Quorum.Detail)
		}
		if i := slices.IndexFunc(s.reports, cannotServe); s.Best == nil && i >= 0 {
			return nil, "", fmt.Errorf("no quorum is confirmed, and %s is not ready (%s); with a valid token this "+
				"command can tell whether the other nodes commit", s.reports[i].Node, advice.Line(s.reports[i].NotReady))
		}
		if s.Best == nil {
			return nil, "", fmt.Errorf("no quorum is confirmed: %s", advice.Line(s.failure()))
		}
		return nil, "", fmt.Errorf("the cluster is not available, says %s: %s", s.Best.Node, s.NoQuorum())
	}
}

// witness returns a ready node that has not sent the cluster's health, or nil. It prefers one that has confirmed a
// quorum, and then one that has failed to, because the readiness of an older version proves less. That readiness
// counts for nothing beside a node that can't serve: an older version stays ready while nothing commits.
func (s View) witness() (best *client.EndpointReport) {
	for i := range s.reports {
		switch r := &s.reports[i]; {
		case r.NotReady != nil || r.Health != nil:
		case r.Quorum != nil && r.Quorum.OK:
			return r
		case best == nil || best.Quorum == nil && r.Quorum != nil:
			best = r
		}
	}
	if best != nil && best.Quorum == nil && slices.ContainsFunc(s.reports, cannotServe) {
		return nil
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
	for _, n := range h.Nodes {
		if n.Responded && failedChecks(n.Checks) == "" {
			ready++
		}
	}
	h.Findings = s.Findings()
	var warnings []string
	for _, f := range finding.WithoutAdvice(h.Findings, finding.AllAdvice) {
		warnings = append(warnings, advice.OneLine(f.Message))
	}
	h.Margin = s.Margin()
	if s.Best.Cluster.FeatureLevel < feature.CommitCheck && mayBeStalled(h) {
		return nil, "", errors.New("no majority of the voters serves: " + strings.Join(warnings, "; "))
	}
	return h, fmt.Sprintf("ready: the cluster has a quorum, and %d of %d members are ready; %s",
		ready, len(h.Nodes), Tolerance(*h.Margin)), nil
}

// mayBeStalled reports whether the quorum needs a node that does not serve. An older leader counts only its heartbeats.
func mayBeStalled(h *kv.ClusterHealth) bool {
	return h.Margin.Ready <= h.Margin.Voters/2 && slices.ContainsFunc(h.Nodes, func(n kv.NodeReport) bool {
		return slices.ContainsFunc(n.Checks, func(c kv.Check) bool { return c.Name == kv.CheckServing && !c.OK })
	})
}
