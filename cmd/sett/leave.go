package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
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
	conn := a.connectionFlags(cmd)
	cmd.Flags().Var((*nonEmpty)(&id), "id", "id of the node (default the node at the endpoint)")
	cmd.Flags().BoolVar(&o.Force, "force", false, "proceed even if the live voters would not be a quorum")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return conn.do(cmd, func(ctx context.Context, cl *client.Client) error {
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
	return cmd
}

// remove removes a server and prints the result.
func (c *connection) remove(ctx context.Context, cl *client.Client, id string, o client.MemberOptions) error {
	if err := cl.RemoveMember(ctx, id, o); err != nil {
		return err
	}
	v := struct {
		Removed string `json:"removed"`
	}{id}
	return c.printDone(v, "%s is no longer a member", id)
}
