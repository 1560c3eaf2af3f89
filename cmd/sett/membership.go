package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func (a *app) leaveCommand() *cobra.Command {
	var id string
	var o client.MemberOptions
	cmd := &cobra.Command{
		Use:   "leave",
		Short: "Remove the node at --endpoints, or the node --id, from the cluster",
		Long: `Remove a node from the cluster: the one that --id names, or else the node at the
only endpoint. The node stops serving, and comes back only by sett join.
To stop a node for a while, send it SIGTERM.`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().Var((*nonEmpty)(&id), "id", "id of the node (default the node at the endpoint)")
	cmd.Flags().BoolVar(&o.Force, "force", false, "proceed even if the live voters would not be a quorum")
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
		if id == "" {
			if len(cl.Endpoints()) != 1 {
				return usagef("--endpoints names several nodes: name the one that leaves with --id, or its endpoint only")
			}
			s, err := cl.Status(ctx)
			if err != nil {
				return err
			}
			id = s.ID
		}
		return conn.remove(ctx, cl, id, o)
	})
}

func (c *connection) remove(ctx context.Context, cl *client.Client, id string, o client.MemberOptions) error {
	if err := cl.RemoveMember(ctx, id, o); err != nil {
		return err
	}
	return c.printDone(map[string]string{"removed": id}, "%s is no longer a member", id)
}

func (a *app) removeCommand() *cobra.Command {
	var o client.MemberOptions
	cmd := &cobra.Command{Use: "remove ID", Short: "Remove a member from the cluster", Args: cobra.ExactArgs(1)}
	cmd.Flags().BoolVar(&o.Force, "force", false, "proceed even if the live voters would not be a quorum")
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		return conn.remove(ctx, cl, args[0], o)
	})
}

func (a *app) promoteCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "promote ID", Short: "Make a read replica a voter", Args: cobra.ExactArgs(1)}
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		m, err := cl.Promote(ctx, args[0])
		if err != nil {
			return err
		}
		return conn.printDone(m, "%s is a voter", args[0])
	})
}

func (a *app) demoteCommand() *cobra.Command {
	var o client.MemberOptions
	cmd := &cobra.Command{Use: "demote ID", Short: "Make a voter a read replica", Args: cobra.ExactArgs(1)}
	cmd.Flags().BoolVar(&o.Force, "force", false, "proceed even if the live voters would not be a quorum")
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		m, err := cl.Demote(ctx, args[0], o)
		if err != nil {
			return err
		}
		return conn.printDone(m, "%s is a read replica", args[0])
	})
}

func (a *app) transferLeaderCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "transfer-leader [ID]",
		Short: "Transfer leadership (default: to the most up-to-date voter)",
		Args:  cobra.MaximumNArgs(1),
	}
	force := cmd.Flags().Bool("force", false, "transfer although leadership will return to one of preferred-leaders")
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		if len(args) > 0 && args[0] == "" {
			return usagef("the ID is empty; leave it out to hand leadership to any member")
		}
		if err := checkPreferredLeaders(ctx, cl, cmp.Or(args...)); err != nil && !*force {
			return err
		}
		leader, err := cl.Transfer(ctx, cmp.Or(args...))
		if err != nil {
			return err
		}
		return conn.printDone(wire.Leader{Leader: leader}, "%s leads", leader)
	})
}

// checkPreferredLeaders returns an error if the node to would not keep the leadership. "" stands for any other voter.
func checkPreferredLeaders(ctx context.Context, cl *client.Client, to string) error {
	info, _ := cl.Cluster(ctx) // the transfer reports the error
	ids := info.Settings.PreferredLeaderIDs()
	stays := slices.ContainsFunc(ids, func(id string) bool { return id == to || to == "" && id != info.Leader })
	if len(ids) == 0 || stays {
		return nil
	}
	return kv.NotApplied(kv.CodeConflict, "leadership would return to %s; change the cluster setting %s, "+
		"or transfer it for a short time with --force", strings.Join(ids, " or "), preferredLeaders)
}

func (a *app) membersCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "members", Short: "List the servers of the cluster, as the leader sees them", Args: cobra.NoArgs}
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
		s, err := conn.surveyor(cl).Cluster(ctx)
		if err != nil {
			return err
		}
		info, warnings := s.Best.Cluster, s.Conflicts()
		if reason := s.NoQuorum(); reason != "" {
			warnings = append(warnings, "this list is the view of "+s.Best.Node+", and may be out of date: "+reason)
		}
		defer conn.warn(warnings)
		list := struct {
			ID           string      `json:"id"`
			Name         string      `json:"name"`
			Leader       string      `json:"leader"`
			Term         uint64      `json:"term"`
			FeatureLevel uint64      `json:"feature_level"`
			Members      []kv.Member `json:"members"`
			Unstarted    []kv.Member `json:"unstarted,omitempty"`
		}{info.ID, info.Name, info.Leader, info.Term, info.FeatureLevel, info.Members, info.Unstarted}
		rows := [][]string{{"ID", "ROLE", "VOTER", "STATE", "APPLIED", "LAG", "INSTALL", "HTTP", "RAFT", "GOSSIP", "VERSION", "SERVER ID"}}
		for _, m := range slices.Concat(info.Members, info.Unstarted) {
			rows = append(rows, []string{
				m.ID, m.Role, yesNo(m.Voter), m.State, fmt.Sprint(m.AppliedIndex), fmt.Sprint(m.Lag), status.Installed(m.Install),
				m.HTTPAddr, m.RaftAddr, m.GossipAddr, m.Version, m.ServerID,
			})
		}
		return conn.printTable(list, rows)
	})
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}
