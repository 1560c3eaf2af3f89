package node

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// findingsPoll is how often a node compares its findings with those in its log.
	findingsPoll = 5 * time.Second
	// warnEvery is how often the log repeats a finding that is not advice.
	warnEvery = 10 * time.Minute
)

// watchSelf logs the beginning and the end of each of this node's findings, and follows its address, until ctx ends.
func (n *Node) watchSelf(ctx context.Context) {
	logged := loggedFindings{}
	for wait.For(ctx, wait.UntilTick(findingsPoll)) {
		logged.update(n.log, n.findings(), time.Now())
		n.followAddress(ctx)
	}
}

// loggedFindings has the time at which each current finding was last logged.
type loggedFindings map[kv.FindingCode]time.Time

func (l loggedFindings) update(log *slog.Logger, list []kv.Finding, now time.Time) {
	for _, f := range list {
		if at, ok := l[f.Code]; !ok || f.Gravity != kv.GravityAdvice && now.Sub(at) >= warnEvery {
			l[f.Code] = now
			log.Warn("finding", "code", f.Code, "gravity", f.Gravity, "problem", f.Message, "remedy", f.Remedy)
		}
	}
	for code := range l {
		if !slices.ContainsFunc(list, func(f kv.Finding) bool { return f.Code == code }) {
			delete(l, code)
			log.Info("a finding has ended", "code", code)
		}
	}
}
