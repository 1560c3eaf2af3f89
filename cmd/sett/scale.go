package main

import (
	"context"
	"net"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/kv"
)

const maxScale = 99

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
	s := &status.Scaler{Lookup: net.DefaultResolver.LookupHost, Log: a.err}
	up.Flags().Uint16Var(&s.RaftPort, "raft-port", 7000, "port of the nodes' raft-addr")
	cmd := &cobra.Command{Use: "scale", Short: "Match the members to numbered nodes, such as the pods of a StatefulSet"}
	for c, scale := range map[*cobra.Command]func(context.Context) ([]kv.Member, error){down: s.Down, up: s.Up} {
		c.Args = cobra.ExactArgs(2)
		c.Flags().Var((*nonEmpty)(&s.Domain), "domain", "DNS domain in which each node has its id as its name")
		cmd.AddCommand(a.clientCommand(c, func(ctx context.Context, conn *connection, cl *client.Client, args []string) (err error) {
			s.Surveyor, s.Name = conn.surveyor(cl), args[0]
			switch s.Count, err = strconv.Atoi(args[1]); {
			case s.Name == "":
				return usagef("NAME is empty; for the nodes sett-0 and sett-1 it is sett")
			case err != nil || s.Count < 1 || s.Count > maxScale:
				return usagef("bad value %q for COUNT: want a number from 1 to %d", args[1], maxScale)
			case c == up && s.Domain == "":
				return usagef("scale up needs --domain to find the nodes")
			}
			switch members, err := scale(ctx); {
			case err != nil:
				return &codedError{exitUnavailable, err}
			case c == up:
				return conn.printDone(members, "all %d nodes are members", s.Count)
			case members != nil:
				return conn.printDone(members, "%s-%d and later nodes are not members", s.Name, s.Count)
			}
			return nil
		}))
	}
	return cmd
}
