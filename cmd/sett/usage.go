package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func (a *app) usageCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "usage [DIRECTORY] [--depth N]",
		Short: "Show how many keys and bytes directories hold",
		Long: `Show how many keys and bytes directories hold. A directory is a prefix that ends in a
slash, up to 128 bytes long. Without one, all keys count.

Directories with more than three slashes are shown below one with at least three, if that
has at most a million keys: sett usage /registry/pods/ shows the namespaces.`,
		Args: cobra.MaximumNArgs(1),
	}
	depth := cmd.Flags().Int("depth", 1, "levels below the directory, 0 to 3")
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		list, err := cl.Usage(ctx, cmp.Or(args...), *depth)
		if err != nil {
			return err
		}
		rows := [][]string{{"DIRECTORY", "KEYS", "BYTES", "KEY QUOTA", "BYTE QUOTA"}}
		for _, u := range list {
			rows = append(rows, []string{
				fmt.Sprintf("%q", u.Directory), fmt.Sprint(u.Keys), fmt.Sprint(u.Bytes),
				conn.quotaCell(u.Quota.Keys), conn.quotaCell(u.Quota.Bytes),
			})
		}
		return conn.printTable(wire.NewUsage(list, 0).Directories, rows)
	})
}

func (a *app) quotaCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "quota", Short: "Limit the keys and bytes of directories"}
	set := &cobra.Command{
		Use:   "set DIRECTORY [--keys N] [--bytes SIZE]",
		Short: "Set a directory's quota",
		Long: `Set or replace a directory's quota. Writes that would grow the directory beyond it are
rejected. A directory that already exceeds it can be read, and can shrink.

  sett quota set shop/ --keys 100000 --bytes 1GiB`,
		Args: cobra.ExactArgs(1),
	}
	var quota kv.Quota
	set.Flags().Uint64Var(&quota.Keys, "keys", 0, "number of keys (default no limit)")
	config.DeclareLimit(set.Flags(), "keys", "any")
	set.Flags().Var(parsed(&quota.Bytes, "", config.ParseSize), "bytes", "size of keys and values (default no limit)")
	config.DeclareLimit(set.Flags(), "bytes", "any")
	remove := &cobra.Command{
		Use: "delete DIRECTORY", Short: "Delete a directory's quota (exit code 3 if it has none)", Args: cobra.ExactArgs(1),
	}
	list := &cobra.Command{Use: "list", Short: "List all quotas", Args: cobra.NoArgs}
	cmd.AddCommand(
		a.clientCommand(set, func(ctx context.Context, _ *connection, cl *client.Client, args []string) error {
			q := kv.DirectoryQuota{Directory: args[0], Quota: quota}
			if err := refuseSlip(set, directoryMistake(q.Directory)); err != nil {
				return err
			}
			if q.Quota == (kv.Quota{}) {
				return usagef("quota set needs --keys or --bytes, or both, of more than 0")
			}
			return cl.SetQuota(ctx, q)
		}),
		a.clientCommand(remove, func(ctx context.Context, _ *connection, cl *client.Client, args []string) error {
			if args[0] == "" && remove.ArgsLenAtDash() < 0 {
				return refuseSlip(remove, directoryMistake(""))
			}
			return cl.SetQuota(ctx, kv.DirectoryQuota{Directory: args[0]})
		}),
		a.clientCommand(list, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
			quotas, err := cl.Quotas(ctx)
			if err != nil {
				return err
			}
			rows := [][]string{{"DIRECTORY", "KEY QUOTA", "BYTE QUOTA"}}
			for _, q := range quotas {
				rows = append(rows, []string{fmt.Sprintf("%q", q.Directory), conn.quotaCell(q.Keys), conn.quotaCell(q.Bytes)})
			}
			return conn.printTable(wire.NewQuotas(quotas), rows)
		}),
	)
	return cmd
}

// directoryMistake describes a likely mistake in the directory of a quota, or returns "".
func directoryMistake(directory string) string {
	switch {
	case directory == "":
		return "an empty DIRECTORY means all keys (is a shell variable unset?)"
	case strings.Contains(directory, "*"):
		return "a quota is for one directory, and * is an ordinary character in its name"
	}
	return ""
}

// quotaCell formats one limit of a quota, which is 0 if there is none.
func (c *printer) quotaCell(limit uint64) string {
	switch {
	case limit != 0:
		return fmt.Sprint(limit)
	case c.output == outputRaw:
		return "any" // scripts compare it
	}
	return "none"
}
