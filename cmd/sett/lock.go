package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/supervise"
	"github.com/settkv/sett/kv"
)

func (a *app) lockCommand() *cobra.Command {
	limit := 1
	cmd := &cobra.Command{
		Use:   "lock NAME [-- COMMAND [ARG...]]",
		Short: "Run a command under a lock, or hold the lock until a signal arrives",
		Long: `Wait in the queue of a lock, run COMMAND, and release the lock. Without COMMAND,
print the key and the fence, and hold the lock until a signal arrives.

` + holdHelp,
		Example: "  sett lock migrations -- ./migrate.sh\n  sett lock nightly --wait 0 -- ./report.sh",
	}
	h := a.holderFlags(cmd)
	cmd.Flags().Var(between(&limit, 1, kv.MaxLockLimit), "limit", "number of holders at the same time")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		switch rest, err := h.split(args); {
		case err != nil:
			return err
		case len(rest) > 0:
			return usagef("put -- between NAME and the command: sett lock NAME -- COMMAND")
		case h.command == nil && (h.name == "list" || h.name == "ls" || h.name == "status") &&
			!cmd.Flags().Changed("wait"):
			return usagef("sett lock has no command %s: sett ls NAME/ lists the claims of a lock. "+
				"To hold a lock of that name, add --wait forever", h.name)
		}
		return h.hold(func(ctx context.Context, s *client.Session, try bool) (supervise.Grant, error) {
			m := s.Semaphore(h.name, limit)
			if try {
				return m, m.TryLock(ctx)
			}
			return m, m.Lock(ctx)
		})
	}
	return cmd
}
