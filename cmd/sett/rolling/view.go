package rolling

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

const (
	// minVoters is the smallest cluster that keeps two copies of the data while a disk is empty.
	minVoters   = 3
	pollPause   = 250 * time.Millisecond
	reportEvery = 5 * time.Second
)

// view is the state of a cluster that has a quorum.
type view struct {
	kv.ClusterInfo
	nodes     []status.Node
	conflicts []string
	cuts      []kv.Cut
	at        *client.Client // of the node with the best view
}

func (v view) member(id string) (kv.Member, bool) {
	return roster.Find(v.Members, func(m kv.Member) bool { return m.ID == id })
}

// ready returns the reason why a member can't be relied on, or nil.
func (v view) ready(m kv.Member) error {
	i := slices.IndexFunc(v.nodes, func(n status.Node) bool { return n.ServerID == m.ServerID })
	switch {
	case m.Install != nil:
		return fmt.Errorf("%s receives a snapshot: %s", m.ID, status.Installed(m.Install))
	case i < 0 || m.State != kv.StateAlive:
		return fmt.Errorf("%s is %s: start it, or run sett remove %[1]s", m.ID, m.State)
	case v.nodes[i].Health != status.Ready:
		return fmt.Errorf("%s is not ready: %s", m.ID, v.nodes[i].Reason)
	case v.nodes[i].Disk.Full:
		return fmt.Errorf("the disk of %s is nearly full", m.ID)
	}
	return nil
}

// canSpare returns an error unless the cluster is safe without the member id, or without any one member if id is "".
func (v view) canSpare(id string) error {
	if problems := slices.Concat(v.conflicts, status.Divergences(v.nodes)); len(problems) > 0 {
		return errors.New(problems[0])
	}
	voters := 0
	for _, m := range v.Members {
		if m.Voter {
			voters++
		}
		if err := v.ready(m); err != nil && m.ID != id {
			return fmt.Errorf("the quorum may need every other node, but %w", err)
		}
	}
	if len(v.cuts) > 0 { // also one of the member itself, which could not fetch the data again
		return fmt.Errorf("the quorum may need every link, but %s; see sett status", health.OfCut(v.cuts[0]).Message)
	}
	if voters < minVoters {
		return fmt.Errorf("the quorum can spare a disk only with %d voters, and the cluster has %d; "+
			"sett restore works with any number", minVoters, voters)
	}
	return nil
}

// look calls use with the present view of the journal's cluster, or of any cluster if the journal names none.
func (r *Restore) look(ctx context.Context, use func(view) error) (err error) {
	s := *r.Cluster
	s.Client, err = s.Dial(r.endpoints...)
	if err != nil {
		return err
	}
	defer s.Client.Close()
	all, err := s.Cluster(ctx)
	if err != nil {
		return err
	}
	if err := r.checkSplit(ctx, all); err != nil {
		return err
	}
	best := all.Best
	if best.Health == nil || !best.Health.Quorum {
		return kv.NotApplied(kv.CodeNoLeader, "%s confirms no quorum (%s); name all nodes in --endpoints",
			best.Node, all.NoQuorum())
	}
	if want := r.journal.Cluster; want != "" && best.Cluster.ID != want {
		return fmt.Errorf("%s at %s belongs to the cluster %s, not to %s", best.Node,
			input.WithoutPassword(best.Endpoint), best.Cluster.ID, want)
	}
	at, err := s.Dial(best.Endpoint)
	if err != nil {
		return err
	}
	defer at.Close()
	r.best = best.Endpoint
	return use(view{*best.Cluster, s.Nodes(ctx, all, false), all.Conflicts(), all.Margin().Cuts, at})
}

// ask makes a call that needs no view. It looks for another node only if the call fails at that of the last look.
func (r *Restore) ask(ctx context.Context, call func(*client.Client) error) error {
	if r.best != "" {
		at, err := r.Cluster.Dial(r.best)
		if err != nil {
			return err
		}
		defer at.Close()
		if call(at) == nil {
			return nil
		}
	}
	return r.await(ctx, r.Cluster.Timeout, func(v view) error { return call(v.at) })
}

// await repeats look until use succeeds. It begins no attempt after the limit, and then returns the last error.
func (r *Restore) await(ctx context.Context, limit time.Duration, use func(view) error) error {
	began, reported, reason := time.Now(), time.Now(), ""
	for {
		err := r.look(ctx, use)
		if err == nil {
			return nil
		}
		denied := errors.Is(err, kv.ErrForbidden) || kv.AsError(err).Code == kv.CodeUnauthenticated
		if denied && r.journal.Step != kv.RollingReplaced { // a node with an empty disk knows no tokens yet
			return err
		}
		if errors.Is(err, errTakenOver) || errors.Is(err, errSplit) {
			return err
		}
		waited := time.Since(began) // the pauses grow with it, because each look asks all nodes
		if waited >= limit || !wait.For(ctx, min(pollPause, (pollPause+waited)/10)) {
			return cmp.Or(ctx.Err(), err)
		}
		if line := cli.Line(err); line != reason && time.Since(reported) >= reportEvery {
			reported, reason = time.Now(), line
			r.say("waiting: " + line)
		}
	}
}
