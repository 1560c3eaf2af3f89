package rolling

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// joinGrace is the time in which a node that an interrupted run has started is expected to join.
const joinGrace = 3 * time.Second

// ReplaceDisks gives each node that is left an empty disk, and waits for its return. At the end it deletes the records.
func (r *Restore) ReplaceDisks(ctx context.Context) error {
	j := &r.journal
	for len(j.Left) > 0 {
		err := r.replaceNext(ctx)
		if err == nil {
			j.Done, j.Left = append(j.Done, j.Left[0].ID), j.Left[1:]
			err = r.record(ctx, kv.RollingUntouched)
		}
		if err != nil && ctx.Err() != nil {
			err = errors.New("interrupted")
		}
		if errors.Is(err, errTakenOver) {
			return err
		}
		if err != nil {
			return fmt.Errorf("%w. The data is restored; %s to continue with %s",
				err, r.howToContinue(), cmp.Or(strings.Join(r.Left(), ", "), "the last step"))
		}
	}
	if err := r.forget(ctx); err != nil {
		return fmt.Errorf("%w. All disks are replaced; finish with --continue and no backup", err)
	}
	r.say("the rolling restore is complete")
	return nil
}

// progress prints a sentence whose subject is the present node.
func (r *Restore) progress(predicate string) {
	j := &r.journal
	r.say(fmt.Sprintf("[%d/%d] %s %s", len(j.Done)+1, len(j.Done)+len(j.Left), j.Left[0].ID, predicate))
}

// leaderLast orders servers so that leadership moves only once. Nonvoters follow the other voters, because a new
// one is about to get its vote.
func leaderLast(servers []Server, leader string) {
	rank := map[string]int{leader: 1}
	late := map[bool]int{false: 1}
	slices.SortFunc(servers, func(a, b Server) int {
		return cmp.Or(rank[a.ID]-rank[b.ID], late[a.Voter]-late[b.Voter], cmp.Compare(a.ID, b.ID))
	})
}

func (r *Restore) replaceNext(ctx context.Context) error {
	j, began := &r.journal, time.Now()
	if j.Step == kv.RollingRemoving {
		_ = r.await(ctx, joinGrace, func(v view) error { // after an error, its disk is replaced below
			if _, member := v.member(j.Left[0].ID); member {
				return nil
			}
			return r.joined(v)
		})
	}
	var found fate
	err := r.await(ctx, r.Cluster.Timeout, func(v view) (err error) {
		found, err = r.remove(ctx, v)
		return err
	})
	s := j.Left[0]
	switch {
	case err != nil:
		return fmt.Errorf("stopped before the disk of %s: %w", s.ID, err)
	case found == dropped:
		r.progress("is no longer a member, and keeps its disk")
		return nil
	case found == removed:
		r.progress("has left the cluster, and gets an empty disk")
		if err := r.Replacer.Replace(ctx, r.lock, s); err != nil {
			return fmt.Errorf("%s is out of the cluster, and the replacement of its disk failed: %w", s.ID, err)
		}
	}
	if err := r.record(ctx, kv.RollingReplaced); err != nil {
		return err
	}
	err = r.await(ctx, r.Limit, func(v view) error {
		err := r.returned(ctx, v)
		if err != nil {
			awaitRole(ctx, v.at, s)
		}
		return err
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if errors.Is(err, errSplit) {
		return errors.Join(err, r.record(ctx, kv.RollingRemoving))
	}
	if err != nil { // the Replacer may be at fault, so the next run calls it again unless the node has joined
		late := fmt.Errorf("%s is not back after %v (%s); see its log, and check that it starts with an empty "+
			"data directory and the setting join", s.ID, r.Limit, cli.Line(err))
		return errors.Join(late, r.record(ctx, kv.RollingRemoving))
	}
	r.progress(fmt.Sprintf("is back with all data, after %v", time.Since(began).Round(time.Second)))
	return nil
}

// fate is the state of a node after remove.
type fate int

const (
	renewed fate = iota // it has its new disk already
	removed             // its disk may be erased
	dropped             // somebody else has removed it
)

// remove chooses the next node, unless one is begun, and removes its old server.
func (r *Restore) remove(ctx context.Context, v view) (fate, error) {
	j := &r.journal
	if j.Step == kv.RollingUntouched {
		leaderLast(j.Left, v.Leader)
	}
	s := j.Left[0]
	m, member := v.member(s.ID)
	switch {
	case member && m.ServerID != s.ServerID, !member && j.Step == kv.RollingReplaced:
		return renewed, nil
	case !member && j.Step == kv.RollingUntouched:
		return dropped, nil
	case member:
		if err := cmp.Or(v.canSpare(s.ID), r.checkSettings(v, m)); err != nil {
			return 0, err
		}
		if m.Voter || m.State == kv.StateAlive { // else demote-dead-after may have taken its vote
			j.Left[0].Voter = m.Voter
		}
	}
	if err := r.record(ctx, kv.RollingRemoving); err != nil {
		return 0, err
	}
	// The list also lacks a server whose removal is not committed, so the leader is asked in any case. If that is the
	// server itself, it transfers leadership first. A late request can't hit the new server, whose id differs.
	return removed, r.removeServer(ctx, v, s)
}

// removeServer sends the request through another node if it can, because a removed node serves no retry.
func (r *Restore) removeServer(ctx context.Context, v view, s Server) error {
	var others []string
	for _, n := range v.nodes {
		if m, _ := v.member(n.ID); n.ID != s.ID && n.ServerID == m.ServerID && n.Reachable() == nil {
			others = append(others, n.Endpoint)
		}
	}
	cl, err := r.Cluster.Dial(append(others, v.at.Endpoints()...)...)
	if err != nil {
		return err
	}
	defer cl.Close()
	r.best = ""
	return cl.RemoveMember(ctx, s.ServerID, client.MemberOptions{})
}

// joined returns an error unless the present node is a member with a new disk.
func (r *Restore) joined(v view) error {
	s := r.journal.Left[0]
	if m, ok := v.member(s.ID); !ok || m.ServerID == s.ServerID {
		return fmt.Errorf("%s has not joined as a new server yet", s.ID)
	}
	return nil
}

// awaitRole waits until the successor of s is a member, with a vote if s had one, but no longer than pollPause. The
// list of members costs far less than a look, which tests all links.
func awaitRole(ctx context.Context, at *client.Client, s Server) {
	ctx, cancel := context.WithTimeout(ctx, pollPause)
	defer cancel()
	isBack := func(m kv.Member) bool { return m.ID == s.ID && m.ServerID != s.ServerID && (m.Voter || !s.Voter) }
	for {
		c, err := at.Cluster(ctx)
		if err != nil || slices.ContainsFunc(c.Members, isBack) || !wait.For(ctx, pollPause/10) {
			return
		}
	}
}

// returned returns an error until the present node is ready in its former role.
func (r *Restore) returned(ctx context.Context, v view) error {
	if err := r.joined(v); err != nil {
		return err
	}
	s := r.journal.Left[0]
	m, _ := v.member(s.ID)
	if !s.Voter { // the leader would promote a node that only sett demote had made a read replica
		if _, err := v.at.Demote(ctx, m.ServerID, client.MemberOptions{}); err != nil {
			return err
		}
	}
	if err := v.ready(m); err != nil {
		return err
	}
	if s.Voter && !m.Voter {
		return fmt.Errorf("%s has no vote yet, which it gets by itself unless it has the setting nonvoter", s.ID)
	}
	return nil
}
