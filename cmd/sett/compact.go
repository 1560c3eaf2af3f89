package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/wire"
)

func (a *app) compactCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "compact REV",
		Short: "Discard history before REV, except pinned revisions",
		Args:  cobra.ExactArgs(1),
	}
	conn := a.connectionFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		rev, err := parseRevision("REV", args[0])
		if err != nil {
			return err
		}
		return conn.do(cmd, func(ctx context.Context, cl *client.Client) error {
			res, err := cl.Compact(ctx, rev)
			if err != nil {
				return err
			}
			sentence := fmt.Sprintf("compacted to revision %d", res.To)
			if len(res.HeldBy) > 0 {
				sentence += " only, which these pins hold: " + strings.Join(res.HeldBy, ", ")
			}
			return conn.printResult(wire.Compaction(res), res.To, sentence)
		})
	}
	return cmd
}
