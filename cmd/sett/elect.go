package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/supervise"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func (a *app) electCommand() *cobra.Command {
	var observe bool
	cmd := &cobra.Command{
		Use:   "elect NAME [VALUE [-- COMMAND [ARG...]]]",
		Short: "Campaign in an election, or show its leader (exit code 3 if it has none)",
		Long: `With VALUE, wait until this process leads the election, publish VALUE, run COMMAND, and
resign. Without COMMAND, lead until a signal arrives. Without VALUE, print the leader's value.

` + holdHelp,
		Example: "  sett elect scheduler 10.0.0.7:80 -- ./scheduler\n  sett elect scheduler --observe",
	}
	h := a.holderFlags(cmd)
	cmd.Flags().BoolVarP(&observe, "observe", "l", false, "print the leader's value, and again at each change; an empty line means that there is none")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		rest, err := h.split(args)
		switch {
		case err != nil:
			return err
		case len(rest) > 1 || len(rest) == 0 && h.command != nil:
			return usagef("a candidate has one VALUE: sett elect NAME VALUE -- COMMAND")
		case len(rest) == 1 && observe:
			return usagef("--observe can't be combined with a VALUE")
		case observe:
			return h.stream(h.observe)
		case len(rest) == 0:
			return h.do(func(ctx context.Context, cl *client.Client) error {
				leader, err := cl.Leader(ctx, h.name)
				if err != nil {
					return err
				}
				return h.printLeader(leader)
			})
		}
		return h.hold(func(ctx context.Context, s *client.Session, try bool) (supervise.Grant, error) {
			e := s.Election(h.name)
			if try {
				return e, e.TryCampaign(ctx, []byte(rest[0]))
			}
			return e, e.Campaign(ctx, []byte(rest[0]))
		})
	}
	return cmd
}

func (h *holder) observe(ctx context.Context, cl *client.Client) error {
	for leader, err := range cl.ObserveWith(ctx, h.name, (&outage{conn: h.connection}).report) {
		if err == nil {
			err = h.printLeader(leader)
		}
		if err != nil && !errors.Is(err, context.Canceled) {
			return err
		}
	}
	return nil
}

func (h *holder) printLeader(leader kv.Claim) error {
	if leader.Key == "" && h.output == outputJSON {
		return h.app.printf("null\n")
	}
	return h.printResult(wire.NewLeader(leader), string(leader.Value), string(leader.Value))
}
