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
	var prefix string
	var paged, dryRun bool
	var match *kv.Patterns
	var o client.WriteOptions
	cmd := &cobra.Command{
		Use:     "del KEY | del [--match 'PATTERN'] --prefix P",
		Aliases: []string{"rm", "delete"},
		Short:   "Delete a key, or all keys with a prefix (exit code 3 if there is none)",
		Args:    cobra.MaximumNArgs(1),
	}
	cmd.Flags().Var((*nonEmpty)(&prefix), "prefix", "delete all keys with this prefix, in one transaction")
	cmd.Flags().BoolVar(&paged, "paged", false, "with --prefix: delete in several transactions; needed for more keys than the cluster's max-revision-keys")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "with --prefix: list the keys, and delete nothing")
	matchFlag(cmd, &match)
	conditionFlags(cmd, &o)
	return a.streamCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		switch {
		case prefix != "" && (len(args) > 0 || cmd.Flags().Changed("if-match")):
			return usagef("--prefix can't be combined with a KEY or --if-match")
		case prefix != "" && dryRun:
			return conn.listKeys(ctx, cl, prefix, client.ListOptions{Match: match})
		case prefix != "":
			return conn.deletePrefix(ctx, cl, prefix,
				client.DeleteRangeOptions{Paged: paged, IdempotencyKey: o.IdempotencyKey, Match: match})
		case match != nil:
			return usagef("--match needs --prefix P, which bounds the keys that it can delete")
		case len(args) == 0 || paged || dryRun:
			return usagef("del takes a KEY or --prefix P; --paged and --dry-run need --prefix")
		}
		r, err := cl.Delete(ctx, args[0], o)
		if err != nil {
			return err
		}
		return conn.printWrite("deleted", r)
	})
}

// deletePrefix deletes the keys with a prefix. It names the command that undoes that on standard error, because scripts read the output.
func (c *connection) deletePrefix(ctx context.Context, cl *client.Client, prefix string, o client.DeleteRangeOptions) error {
	r, err := cl.DeleteRange(ctx, kv.PrefixRange(prefix), o)
	if err != nil {
		return err
	}
	if r.Deleted == 0 {
		return noMatch(prefix)
	}
	err = c.printResult(wire.Deleted{Deleted: r.Deleted, Revision: r.Revision, Pages: r.Pages}, r.Revision, fmt.Sprintf("deleted %d keys at revision %d", r.Deleted, r.Revision))
	switch {
	case c.output == outputJSON || c.output == outputRaw:
	case r.Pages == nil:
		fmt.Fprintln(c.app.err, undoHint(r.Revision))
	default:
		fmt.Fprintln(c.app.err, undoHint(*r.Pages...))
	}
	return err
}
