package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

func (a *app) joinCommand() *cobra.Command {
	var spec kv.MemberSpec
	var nonvoter bool
	cmd := &cobra.Command{
		Use:   "join --id ID --raft-addr ADDR --http-addr ADDR",
		Short: "Add a running node to the cluster",
		Long: `Add a node to the cluster at --endpoints. The node must be running, without data
and outside any cluster. It becomes a voter once it has caught up, unless
--nonvoter keeps it a read replica.`,
		Args: cobra.NoArgs,
	}
	conn := a.connectionFlags(cmd)
	cmd.Flags().StringVar(&spec.ID, "id", "", "the node's id")
	cmd.Flags().StringVar(&spec.RaftAddr, "raft-addr", "", "the node's Raft address, host:port")
	cmd.Flags().StringVar(&spec.HTTPAddr, "http-addr", "", "the node's HTTP address, host:port")
	cmd.Flags().BoolVar(&nonvoter, "nonvoter", false, "keep it a read replica")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if spec.ID == "" || spec.RaftAddr == "" || spec.HTTPAddr == "" {
			return usagef("join needs --id, --raft-addr and --http-addr of the node to add")
		}
		spec.Voter = !nonvoter
		return conn.do(cmd, func(ctx context.Context, cl *client.Client) error {
			m, err := cl.AddMember(ctx, spec)
			if err != nil {
				return err
			}
			if m.Voter || nonvoter {
				return conn.printDone(m, "%s is a member", spec.ID)
			}
			return conn.printDone(m, "%s is a member; it becomes a voter once it has caught up", spec.ID)
		})
	}
	return cmd
}
