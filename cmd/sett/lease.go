package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func (a *app) leaseCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "lease",
		Short: "Grant, renew, revoke and show leases, whose keys end with them",
		Example: `  id=$(sett lease grant 30s)
  sett put services/api/1 10.0.0.7:80 --lease "$id"
  sett lease keep-alive "$id"`,
	}
	cmd.AddCommand(a.leaseGrantCommand(), a.leaseRenewCommand(), a.leaseKeepAliveCommand(), a.leaseRevokeCommand(), a.leaseShowCommand(), a.leaseListCommand())
	return cmd
}

func (a *app) leaseGrantCommand() *cobra.Command {
	var o client.OnceOptions
	var ttl string
	cmd := &cobra.Command{Use: "grant [TTL]", Aliases: []string{"create"}, Short: "Create a lease, and print its id", Args: cobra.MaximumNArgs(1)}
	cmd.Flags().StringVar(&ttl, "ttl", "", "end the lease after this time without a renewal, such as 30s; the same as TTL")
	onceFlag(cmd, &o.IdempotencyKey)
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		name := "--ttl"
		if cmd.Flags().Changed("ttl") == (len(args) > 0) {
			return usagef("lease grant takes one time to live, for example: sett lease grant 30s")
		} else if len(args) > 0 {
			name, ttl = "TTL", args[0]
		}
		d, err := positiveDuration(name, ttl)
		if err != nil {
			return err
		}
		l, err := cl.Grant(ctx, d, o)
		if err != nil {
			return err
		}
		return conn.printResult(wire.NewGrant(l), l.ID, l.ID.String())
	})
}

// leaseIDCommand is clientCommand for a command whose argument is the id of a lease.
func (a *app) leaseIDCommand(cmd *cobra.Command, run func(context.Context, *connection, *client.Client, kv.LeaseID) error) *cobra.Command {
	cmd.Args = cobra.ExactArgs(1)
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		id, err := kv.ParseLeaseID(args[0])
		if err != nil {
			return err
		}
		return run(ctx, conn, cl, id)
	})
}

func (c *connection) printRenewal(l kv.Lease) error {
	return c.printDone(wire.NewGrant(l), "renewed lease %s for %s", l.ID, kv.FormatDuration(l.TTL))
}

func (a *app) leaseRenewCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "renew ID", Short: "Give a lease its full time again (exit code 3 if it has ended)"}
	return a.leaseIDCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, id kv.LeaseID) error {
		l, err := cl.Renew(ctx, id)
		if err != nil {
			return err
		}
		return conn.printRenewal(l)
	})
}

func (a *app) leaseKeepAliveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "keep-alive ID",
		Short: "Renew a lease until a signal arrives (exit code 3 if it ends)",
		Long: `Renew a lease three times in each time to live, until a signal arrives. After the first
renewal it warns of an outage of the cluster, and outlasts it. It does not revoke the lease.`,
		Args: cobra.ExactArgs(1),
	}
	return a.streamCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		id, err := kv.ParseLeaseID(args[0])
		if err != nil {
			return err
		}
		l, err := cl.Renew(ctx, id)
		if err == nil {
			err = conn.printRenewal(l)
		}
		failures := outage{conn: conn}
		for pause := l.TTL / 3; err == nil && wait.For(ctx, pause); {
			try, cancel := context.WithTimeout(ctx, min(l.TTL/3, client.DefaultTimeout))
			if _, err = cl.Renew(try, id); err == nil {
				pause = l.TTL / 3
			} else if exitCode(err) == exitUnavailable {
				pause, err = 100*time.Millisecond, failures.report(err)
			}
			cancel()
		}
		if errors.Is(err, context.Canceled) {
			return nil
		}
		return err
	})
}

func (a *app) leaseRevokeCommand() *cobra.Command {
	var o client.OnceOptions
	cmd := &cobra.Command{Use: "revoke ID", Short: "End a lease and delete its keys (exit code 3 if it has ended)"}
	onceFlag(cmd, &o.IdempotencyKey)
	return a.leaseIDCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, id kv.LeaseID) error {
		if err := cl.Revoke(ctx, id, o); err != nil {
			return err
		}
		return conn.printDone(map[string]string{"revoked": id.String()}, "revoked lease %s", id)
	})
}

func (a *app) leaseShowCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "show ID", Aliases: []string{"get", "timetolive"}, Short: "Show the time left and the keys of a lease (exit code 3 if it has ended)"}
	return a.leaseIDCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, id kv.LeaseID) error {
		l, err := cl.Lease(ctx, id)
		if err != nil {
			return err
		}
		err = conn.printTable(wire.NewLease(l, true), leaseRows(l))
		for i := 0; i < len(l.Keys) && err == nil && conn.output != outputJSON; i++ {
			err = conn.printResult(nil, l.Keys[i], "  "+strconv.Quote(l.Keys[i]))
		}
		return err
	})
}

func (a *app) leaseListCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List leases", Args: cobra.NoArgs}
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
		list, err := cl.Leases(ctx)
		if err != nil {
			return err
		}
		return conn.printTable(wire.NewLeases(list, false), leaseRows(list...))
	})
}

func leaseRows(list ...kv.Lease) [][]string {
	rows := [][]string{{"ID", "TTL", "REMAINING", "KEYS", "OWNER"}}
	for _, l := range list {
		rows = append(rows, []string{l.ID.String(), kv.FormatDuration(l.TTL), kv.FormatDuration(l.Remaining.Truncate(100 * time.Millisecond)), fmt.Sprint(l.KeyCount), l.Owner})
	}
	return rows
}
