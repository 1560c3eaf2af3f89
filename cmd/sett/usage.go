package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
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
		rows := [][]string{{"DIRECTORY", "KEYS", "BYTES", "MOST KEYS", "MOST BYTES"}}
		for _, u := range list {
			rows = append(rows, append([]string{fmt.Sprintf("%q", u.Directory), strconv.FormatUint(u.Keys, 10), strconv.FormatUint(u.Bytes, 10)}, bounds(u.Quota)...))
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
	keys := set.Flags().Uint64("keys", 0, "number of keys (default any)")
	config.DeclareLimit(set.Flags(), "keys", "any")
	bytes := set.Flags().String("bytes", "", "size of keys and values (default any)")
	config.DeclareLimit(set.Flags(), "bytes", "any")
	remove := &cobra.Command{Use: "delete DIRECTORY", Short: "Delete a directory's quota", Args: cobra.ExactArgs(1)}
	list := &cobra.Command{Use: "list", Short: "List all quotas", Args: cobra.NoArgs}
	cmd.AddCommand(
		a.clientCommand(set, func(ctx context.Context, _ *connection, cl *client.Client, args []string) error {
			q := kv.DirectoryQuota{Directory: args[0], Quota: kv.Quota{Keys: *keys}}
			if strings.Contains(q.Directory, "*") {
				a.warnOf("* is an ordinary character here; a quota is for one directory")
			}
			if *bytes != "" {
				var err error
				if q.Bytes, err = config.ParseSize(*bytes); err != nil {
					return usagef("bad value %q for --bytes: %w", *bytes, err)
				}
			}
			if q.Quota == (kv.Quota{}) {
				return usagef("quota set needs --keys or --bytes, or both, of more than 0")
			}
			return cl.SetQuota(ctx, q)
		}),
		a.clientCommand(remove, func(ctx context.Context, _ *connection, cl *client.Client, args []string) error {
			return cl.SetQuota(ctx, kv.DirectoryQuota{Directory: args[0]})
		}),
		a.clientCommand(list, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
			quotas, err := cl.Quotas(ctx)
			if err != nil {
				return err
			}
			rows := [][]string{{"DIRECTORY", "MOST KEYS", "MOST BYTES"}}
			for _, q := range quotas {
				rows = append(rows, append([]string{fmt.Sprintf("%q", q.Directory)}, bounds(q.Quota)...))
			}
			return conn.printTable(wire.NewQuotas(quotas), rows)
		}),
	)
	return cmd
}

func bounds(q kv.Quota) []string {
	text := func(n uint64) string {
		if n == 0 {
			return "any"
		}
		return strconv.FormatUint(n, 10)
	}
	return []string{text(q.Keys), text(q.Bytes)}
}
