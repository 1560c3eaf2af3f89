package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func (a *app) delCommand() *cobra.Command {
	var match, prefix string
	var paged bool
	var o client.WriteOptions
	cmd := &cobra.Command{
		Use:   "del KEY | del --prefix P",
		Short: "Delete a key (exit code 3 if it is absent), or all keys with a prefix",
		Args:  cobra.MaximumNArgs(1),
	}
	conn := a.connectionFlags(cmd)
	cmd.Flags().StringVar(&match, "if-match", "", "only if the key has this revision; * matches any")
	cmd.Flags().Var((*nonEmpty)(&prefix), "prefix", "delete all keys with this prefix, in one transaction")
	cmd.Flags().BoolVar(&paged, "paged", false, fmt.Sprintf("with --prefix: delete in several transactions; needed for more than %d keys", kv.MaxTouchedKeys))
	onceFlag(cmd, &o.IdempotencyKey)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Changed("prefix") {
			if len(args) > 0 || cmd.Flags().Changed("if-match") {
				return usagef("--prefix can't be combined with a KEY or --if-match")
			}
			return conn.do(cmd, func(ctx context.Context, cl *client.Client) error {
				r, err := cl.DeleteRange(ctx, kv.PrefixRange(prefix), client.DeleteRangeOptions{Paged: paged, IdempotencyKey: o.IdempotencyKey})
				if err != nil {
					return err
				}
				return conn.printDeleted(r)
			})
		}
		if len(args) == 0 || paged {
			return usagef("del takes a KEY or --prefix P; --paged needs --prefix")
		}
		if err := parseMatch(cmd, match, &o); err != nil {
			return err
		}
		return conn.do(cmd, func(ctx context.Context, cl *client.Client) error {
			r, err := cl.Delete(ctx, args[0], o)
			if err != nil {
				return err
			}
			return conn.printWrite("deleted", r)
		})
	}
	return cmd
}

func (c *connection) printDeleted(r client.DeleteRangeResult) error {
	return c.printResult(wire.Deleted{Deleted: r.Deleted, Revision: r.Revision}, r.Revision, fmt.Sprintf("deleted %d keys at revision %d", r.Deleted, r.Revision))
}
