package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func (a *app) putCommand() *cobra.Command {
	var ttl, match string
	var o client.WriteOptions
	cmd := &cobra.Command{Use: "put KEY [VALUE]", Short: "Store a value (default: from standard input)", Args: cobra.RangeArgs(1, 2)}
	conn := a.connectionFlags(cmd)
	cmd.Flags().StringVar(&ttl, "ttl", "", "expire the key after this time, such as 30s (default never)")
	cmd.Flags().StringVar(&o.ContentType, "content-type", "", "media type to store with the value")
	cmd.Flags().StringVar(&match, "if-match", "", "only if the key has this revision; * matches any")
	cmd.Flags().BoolVar(&o.IfAbsent, "if-absent", false, "only if the key does not exist")
	onceFlag(cmd, &o.IdempotencyKey)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if err := parseMatch(cmd, match, &o); err != nil {
			return err
		}
		if cmd.Flags().Changed("ttl") {
			if o.TTL, err = positiveDuration("--ttl", ttl); err != nil {
				return err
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

func (a *app) appendCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "append KEY [VALUE]", Short: "Append to a value (default: from standard input)", Args: cobra.RangeArgs(1, 2)}
	conn := a.connectionFlags(cmd)
	var key string
	onceFlag(cmd, &key)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		value, err := a.value(args)
		if err != nil {
			return err
		}
		return conn.do(cmd, func(ctx context.Context, cl *client.Client) error {
			// WriteResult.Created is valid only with Previous.
			o := client.WriteOptions{Previous: conn.output == outputJSON, IdempotencyKey: key}
			r, err := cl.Append(ctx, args[0], value, o)
			if err != nil {
				return err
			}
			return conn.printWrite("appended", r)
		})
	}
	return cmd
}

func (a *app) incrCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "incr KEY [N]",
		Short: "Add N (default 1, may be negative) to an integer, and print the result",
		Args:  cobra.RangeArgs(1, 2),
	}
	conn := a.connectionFlags(cmd)
	var key string
	onceFlag(cmd, &key)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		by := int64(1)
		if len(args) > 1 {
			var err error
			if by, err = strconv.ParseInt(args[1], 10, 64); err != nil {
				return usagef("bad value %q for N: want a 64-bit integer", args[1])
			}
		}
		return conn.do(cmd, func(ctx context.Context, cl *client.Client) error {
			// WriteResult.Created is valid only with Previous.
			o := client.WriteOptions{Previous: conn.output == outputJSON, IdempotencyKey: key}
			r, err := cl.Incr(ctx, args[0], by, o)
			if err != nil {
				return err
			}
			v := struct {
				Revision uint64 `json:"revision"`
				Created  bool   `json:"created"`
				Value    int64  `json:"value"`
			}{uint64(r.Revision), r.Created, r.Number}
			return conn.printResult(v, r.Number, fmt.Sprint(r.Number))
		})
	}
	return cmd
}

// negativeLast allows `sett incr KEY -5`. It moves the negative number to the end of the arguments
// after "--", so that it is not parsed as a flag.
func negativeLast(root *cobra.Command, args []string) []string {
	if cmd, _, err := root.Find(args); err != nil || cmd.Name() != "incr" || slices.Contains(args, "--") {
		return args
	}
	negative := regexp.MustCompile(`^-[0-9]+$`)
	i := slices.IndexFunc(args, negative.MatchString)
	if i < 0 {
		return args
	}
	return slices.Concat(args[:i], args[i+1:], []string{"--", args[i]})
}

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
				if !paged && errors.Is(err, kv.ErrTooLarge) {
					e := *kv.AsError(err)
					e.Msg += "; with sett del, use --paged"
					return &e
				} else if err != nil {
					return err
				}
				return conn.printResult(wire.Deleted{Deleted: r.Deleted, Revision: r.Revision}, r.Revision, fmt.Sprintf("deleted %d keys at revision %d", r.Deleted, r.Revision))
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
