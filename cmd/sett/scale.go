package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/cli/advice"
	"github.com/settkv/sett/kv"
)

// scaler matches the members of a cluster to a set of numbered nodes: name-0 up to name-(count-1).
type scaler struct {
	conn     *connection
	name     string
	count    int
	domain   string
	raftPort uint16
	lookup   func(ctx context.Context, host string) ([]string, error)
	// joined has the nodes that up has seen as members. It never adds them again, because a later scale down may have
	// removed them on purpose.
	joined map[string]bool
}

const (
	maxScale   = 99
	scaleRound = 15 * time.Second // bounds a survey and a change, so that a node that hangs can't use up --timeout
	scalePause = time.Second
)

func (a *app) scaleCommand() *cobra.Command {
	down := &cobra.Command{
		Use:   "down NAME COUNT",
		Short: "Remove the members from NAME-COUNT on, before their nodes stop",
		Long: `Remove the members NAME-COUNT, NAME-(COUNT+1) and so on. Members with other names
stay. No voter is removed until a majority of NAME-0 to NAME-(COUNT-1) are ready voters.
--endpoints must name nodes that stay. Stop the others only after exit code 0.

With --domain the command also succeeds without a quorum, if DNS has no node to remove.
So it can run before every deployment, also the first one or one that repairs the cluster.`,
	}
	up := &cobra.Command{
		Use:   "up NAME COUNT --domain DOMAIN",
		Short: "Add the nodes NAME-0 to NAME-(COUNT-1), also those that were removed",
		Long: `Wait until NAME-0 to NAME-(COUNT-1) are members, and add those that are not. A new
node joins by itself, but one that has the data of a removed member does not.`,
	}
	s := &scaler{lookup: net.DefaultResolver.LookupHost, joined: map[string]bool{}}
	up.Flags().Uint16Var(&s.raftPort, "raft-port", 7000, "port of the nodes' raft-addr")
	cmd := &cobra.Command{Use: "scale", Short: "Match the members to numbered nodes, such as the pods of a StatefulSet"}
	for c, round := range map[*cobra.Command]scaleFunc{down: s.down, up: s.up} {
		c.Args = cobra.ExactArgs(2)
		c.Flags().Var((*nonEmpty)(&s.domain), "domain", "DNS domain in which each node has its id as its name")
		cmd.AddCommand(a.clientCommand(c, func(ctx context.Context, conn *connection, cl *client.Client, args []string) (err error) {
			s.conn, s.name = conn, args[0]
			switch s.count, err = strconv.Atoi(args[1]); {
			case s.name == "":
				return usagef("NAME is empty; for the nodes sett-0 and sett-1 it is sett")
			case err != nil || s.count < 1 || s.count > maxScale:
				return usagef("bad value %q for COUNT: want a number from 1 to %d", args[1], maxScale)
			case c == up && s.domain == "":
				return usagef("scale up needs --domain to find the nodes")
			}
			return s.run(ctx, cl, round)
		}))
	}
	return cmd
}

// scaleFunc makes at most a few changes, and reports whether the work is done. An error is the reason why it has to wait.
type scaleFunc func(ctx context.Context, cl *client.Client) (done bool, err error)

// run calls round until it is done or ctx ends, and prints each new reason to wait.
func (s *scaler) run(ctx context.Context, cl *client.Client, round scaleFunc) error {
	for reason := ""; ; {
		bounded, cancel := context.WithTimeout(ctx, scaleRound)
		done, err := round(bounded, cl)
		cancel()
		if done {
			return err
		}
		if err == nil {
			continue
		}
		if line := advice.Line(err); line != reason && (ctx.Err() == nil || reason == "") {
			reason = line
			fmt.Fprintln(s.conn.app.err, "sett: waiting: "+reason)
		}
		if !sleep.For(ctx, scalePause) {
			return &codedError{exitUnavailable, errors.New("the members don't match the nodes yet: " + reason)}
		}
	}
}

func (s *scaler) id(number int) string { return s.name + "-" + strconv.Itoa(number) }

// number returns the number of a node of the set, or -1 for any other id.
func (s *scaler) number(id string) int {
	n, err := strconv.Atoi(strings.TrimPrefix(id, s.name+"-"))
	if err != nil || n < 0 || s.id(n) != id {
		return -1
	}
	return n
}

// view returns the survey of a cluster that has a quorum, and a client of the node with the best view. The caller closes it.
func (s *scaler) view(ctx context.Context, cl *client.Client) (survey, *client.Client, error) {
	v := s.conn.surveyOnce(ctx, cl)
	if v.best == nil {
		return v, nil, v.failure()
	}
	if h := v.best.Health; h == nil || !h.Quorum {
		return v, nil, errors.New(cmp.Or(v.noQuorum(), "no quorum is confirmed"))
	}
	at, err := s.conn.dial(v.best.Endpoint)
	return v, at, err
}

// down removes one member.
func (s *scaler) down(ctx context.Context, cl *client.Client) (bool, error) {
	// DNS is asked first, because a survey of nodes that hang takes all of ctx.
	absent := s.domain != "" && s.absent(ctx, s.count) && s.absent(ctx, s.count+1)
	v, at, err := s.view(ctx, cl)
	if err != nil {
		if absent {
			s.conn.app.warnOf("the members were not checked, but DNS has no node to remove: " + advice.Line(err))
			return true, nil
		}
		return false, err
	}
	defer at.Close()
	id, err := s.nextRemoval(v)
	switch {
	case err != nil:
		return false, err
	case id == "":
		return true, s.conn.printDone(v.best.Cluster.Members, "%s and later nodes are not members", s.id(s.count))
	}
	if err := at.RemoveMember(ctx, id, client.MemberOptions{}); err != nil {
		return false, fmt.Errorf("remove %s: %w", id, err)
	}
	fmt.Fprintln(s.conn.app.err, "sett: removed "+id)
	return false, nil
}

// absent reports whether DNS says that a node does not exist. A failure of DNS does not say that.
func (s *scaler) absent(ctx context.Context, number int) bool {
	_, err := s.lookup(ctx, s.id(number)+"."+s.domain)
	e, ok := errors.AsType[*net.DNSError](err)
	return ok && e.IsNotFound
}

// nextRemoval returns the member to remove next, or "" if there is none. Members that are not ready go first, because the
// quorum may need the others until then. The leader goes last, so that leadership moves only once.
func (s *scaler) nextRemoval(v survey) (string, error) {
	var unready, followers, leader []string
	staying, votersLeave := 0, false
	for _, m := range v.best.Cluster.Members {
		report, _ := v.collected(m.ServerID)
		ready, n := report.Responded && failedChecks(report.Checks) == "", s.number(m.ID)
		votersLeave = votersLeave || n >= s.count && m.Voter
		switch {
		case n < s.count:
			if n >= 0 && ready && m.Voter {
				staying++
			}
		case !ready:
			unready = append(unready, m.ID)
		case m.ID != v.best.Cluster.Leader:
			followers = append(followers, m.ID)
		default:
			leader = append(leader, m.ID)
		}
	}
	if quorum := s.count/2 + 1; votersLeave && staying < quorum {
		return "", fmt.Errorf("only %d of the %d nodes that stay are ready voters, and a quorum needs %d; see sett status", staying, s.count, quorum)
	}
	return cmp.Or(slices.Concat(unready, followers, leader)...), nil
}

// up tries once to add each node that is missing.
func (s *scaler) up(ctx context.Context, cl *client.Client) (bool, error) {
	v, at, err := s.view(ctx, cl)
	if err != nil {
		return false, err
	}
	defer at.Close()
	for _, m := range v.best.Cluster.Members {
		s.joined[m.ID] = true
	}
	var missing []string
	for n := range s.count {
		if id := s.id(n); !s.joined[id] {
			missing = append(missing, id)
		}
	}
	if missing == nil {
		return true, s.conn.printDone(v.best.Cluster.Members, "all %d nodes are members", s.count)
	}
	for _, id := range missing {
		if failed := s.add(ctx, at, id); failed != nil {
			err = cmp.Or(err, fmt.Errorf("add %s: %w", id, failed))
		}
	}
	return false, err
}

// add adds a node at the address that it advertises: one of its IP addresses, or its name. The leader checks who responds there.
func (s *scaler) add(ctx context.Context, at *client.Client, id string) error {
	host := id + "." + s.domain
	ips, first := s.lookup(ctx, host)
	if first != nil {
		return first
	}
	for _, h := range append(ips, host) {
		// The API requires an HTTP address, but the leader records the one that the node reports.
		spec := kv.MemberSpec{ID: id, RaftAddr: net.JoinHostPort(h, strconv.Itoa(int(s.raftPort))), HTTPAddr: host + ":8080", Voter: true}
		_, err := at.AddMember(ctx, spec)
		if err == nil {
			s.joined[id] = true
			fmt.Fprintln(s.conn.app.err, "sett: added "+id)
			return nil
		}
		first = cmp.Or(first, err)
	}
	return first
}
