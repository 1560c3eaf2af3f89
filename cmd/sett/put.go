package main

import (
	"context"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
)

func (a *app) putCommand() *cobra.Command {
	var ttl, match string
	var o client.WriteOptions
	cmd := &cobra.Command{
		Use:   "put KEY [VALUE]",
		Short: "Store a value (default: from standard input)",
		Args:  cobra.RangeArgs(1, 2),
	}
	conn := a.connectionFlags(cmd)
	cmd.Flags().StringVar(&ttl, "ttl", "", "expire the key after this time, such as 30s (default never)")
	cmd.Flags().StringVar(&o.ContentType, "content-type", "", "media type to store with the value")
	cmd.Flags().StringVar(&match, "if-match", "", "only if the key has this revision; * matches any")
	cmd.Flags().BoolVar(&o.IfAbsent, "if-absent", false, "only if the key does not exist")
	onceFlag(cmd, &o.IdempotencyKey)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := parseMatch(cmd, match, &o); err != nil {
			return err
		}
		if cmd.Flags().Changed("ttl") {
			d, err := config.ParseDuration(ttl)
			if err != nil {
				return usagef("bad value %q for --ttl: %w", ttl, err)
			}
			if o.TTL = d; d == 0 {
				return usagef("bad value %q for --ttl: want more than 0", ttl)
			}
		}
		value, err := a.value(args)
		if err != nil {
			return err
		}
		return conn.do(cmd, func(ctx context.Context, cl *client.Client) error {
			r, err := cl.Put(ctx, args[0], value, o)
			if err != nil {
				return err
			}
			verb := "replaced"
			if r.Created {
				verb = "created"
			}
			return conn.printWrite(verb, r)
		})
	}
	return cmd
}

// parseMatch parses text, the value of --if-match, into o. If the flag is given, text must not be empty, for example
// because of an unset shell variable: the write would have no condition.
func parseMatch(cmd *cobra.Command, text string, o *client.WriteOptions) error {
	switch {
	case !cmd.Flags().Changed("if-match"):
		return nil
	case text == "*":
		o.IfExists = true
		return nil
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n == 0 {
		return usagef("bad value %q for --if-match: want a revision, such as 12, or *", text)
	}
	o.IfMatch = kv.Revision(n)
	return nil
}
