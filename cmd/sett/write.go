package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

func (a *app) putCommand() *cobra.Command {
	var o client.WriteOptions
	cmd := &cobra.Command{
		Use: "put KEY [VALUE]", Aliases: []string{"set"}, Short: "Store a value (default: from standard input)", Args: cobra.RangeArgs(1, 2),
		Long: "Store a value.\n\n" + valueHelp,
	}
	keyTTLFlag(cmd, &o.TTL, "expire the key after this time, such as 30s or 7d (default never)")
	cmd.Flags().Var(parsed(&o.Lease, "", kv.ParseLeaseID), "lease", "delete the key when the lease with this id ends")
	cmd.Flags().StringVar(&o.ContentType, "content-type", "", "media type to store with the value")
	cmd.Flags().BoolVar(&o.IfAbsent, "if-absent", false, "only if the key does not exist")
	conditionFlags(cmd, &o)
	value := a.valueFlag(cmd)
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		r, err := cl.Put(ctx, args[0], *value, o)
		if err != nil {
			return err
		}
		if r.Created {
			return conn.printWrite("created", r)
		}
		return conn.printWrite("replaced", r)
	})
}

// keyTTLFlag is ttlFlag for a key. Unlike a job's claim, a key may last forever, so the flag also takes never.
func keyTTLFlag(cmd *cobra.Command, ttl *time.Duration, usage string) {
	ttlFlag(cmd, ttl, usage)
	config.DeclareLimit(cmd.Flags(), "ttl")
}

// ttlFlag adds an optional --ttl, which sets ttl.
func ttlFlag(cmd *cobra.Command, ttl *time.Duration, usage string) {
	cmd.Flags().Var(parsed(ttl, "", positive), "ttl", usage)
}

const valueHelp = `The value is VALUE, the content of --file, or else standard input. Its bytes are stored
unchanged. Likely mistakes are refused: a VALUE of - or @FILE, or blanks around the key,
unless -- precedes the arguments; empty input or a byte order mark, unless --file names it.`

// valueFlag adds the flag --file to a put or an append. Before cmd runs, it reads the value and refuses likely
// mistakes.
func (a *app) valueFlag(cmd *cobra.Command) *[]byte {
	var file string
	var value []byte
	cmd.Flags().VarP((*nonEmpty)(&file), "file", "f", "read the value from this file; - is standard input")
	prepare(cmd, func(args []string) (err error) {
		switch slip := refuseSlip(cmd, cli.KeyMistake(args[0])); {
		case slip != nil:
			return slip
		case len(args) > 1 && file != "":
			return usagef("VALUE can't be combined with --file")
		case len(args) > 1:
			value = []byte(args[1])
			return refuseSlip(cmd, cli.ArgumentMistake(args[1]))
		}
		value, err = a.readFile(file)
		if mistake := cli.InputMistake(args[0], value); err == nil && file == "" && mistake != "" {
			return usagef("%s; to store standard input as it is, give --file -", mistake)
		}
		return err
	})
	return &value
}

func (a *app) touchCommand() *cobra.Command {
	var ttl string
	var o client.WriteOptions
	cmd := &cobra.Command{
		Use:     "touch KEY [TTL]",
		Short:   "Set or renew the expiry of a key, and keep its value (exit code 3 if it is absent)",
		Example: "  sett touch session/7 --ttl 30s",
		Args:    cobra.RangeArgs(1, 2),
	}
	cmd.Flags().StringVar(&ttl, "ttl", "", "expire the key after this time from now, such as 30s or 7d; the same as TTL")
	conditionFlags(cmd, &o)
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		name := "--ttl"
		if cmd.Flags().Changed("ttl") == (len(args) > 1) {
			return usagef("touch takes one time to live, for example: sett touch KEY --ttl 30s")
		} else if len(args) > 1 {
			name, ttl = "TTL", args[1]
		}
		if input.Off(ttl) {
			return usagef("touch can't remove an expiry; put the value again without --ttl")
		}
		d, err := positiveDuration(name, ttl)
		if err != nil {
			return err
		}
		r, err := cl.Touch(ctx, args[0], d, o)
		if err != nil {
			return err
		}
		return conn.printWrite("touched", r)
	})
}

// conditionFlags adds --if-match and --idempotency-key, which set o. The value of --if-match must not be empty, for
// example because of an unset shell variable: the write would have no condition.
func conditionFlags(cmd *cobra.Command, o *client.WriteOptions) {
	onceFlag(cmd, &o.IdempotencyKey)
	text := cmd.Flags().String("if-match", "", "only if the key has this revision; * matches any")
	prepare(cmd, func([]string) error {
		o.IfExists = strings.TrimSpace(*text) == "*"
		if o.IfExists || !cmd.Flags().Changed("if-match") {
			return nil
		}
		n, err := input.Revision(*text)
		if err != nil || n == 0 {
			return usagef("bad value %q for --if-match: want a revision, such as 12, or *", *text)
		}
		o.IfMatch = kv.Revision(n)
		return nil
	})
}

func (a *app) appendCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "append KEY [VALUE]", Short: "Append to a value (default: from standard input)", Args: cobra.RangeArgs(1, 2),
		Long: "Append to a value. An absent key counts as empty.\n\n" + valueHelp,
	}
	value := a.valueFlag(cmd)
	var key string
	onceFlag(cmd, &key)
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		// WriteResult.Created is valid only with Previous.
		o := client.WriteOptions{Previous: conn.output == outputJSON, IdempotencyKey: key}
		r, err := cl.Append(ctx, args[0], *value, o)
		if err != nil {
			return err
		}
		return conn.printWrite("appended", r)
	})
}

// counterFlags adds the flags that set the returned options of an increment.
func counterFlags(cmd *cobra.Command) *kv.Counter {
	var c kv.Counter
	fs := cmd.Flags()
	fs.Func("min", "change nothing and exit with 4 if the sum is less than this `int`", setter(&c.Min, input.Int))
	fs.Func("max", "change nothing and exit with 4 if the sum is more than this `int`", setter(&c.Max, input.Int))
	keyTTLFlag(cmd, &c.TTL, "if the key is new, expire it after this time, such as 30s or 7d (default never)")
	return &c
}

func (a *app) incrCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "incr KEY [N]",
		Short:   "Add N (default 1, may be negative) to an integer, and print the result",
		Example: "  sett incr stock/tea -3 --min 0\n  sett incr rate/ann --max 100 --ttl 1m",
		Args:    cobra.RangeArgs(1, 2),
	}
	counter := counterFlags(cmd)
	prepare(cmd, func(args []string) error { return refuseSlip(cmd, cli.KeyMistake(args[0])) })
	var key string
	onceFlag(cmd, &key)
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		by := int64(1)
		if len(args) > 1 {
			var err error
			if by, err = input.Int(args[1]); err != nil {
				return usagef("bad value %q for N: %w", args[1], err)
			}
		}
		// WriteResult.Created is valid only with Previous.
		o := client.WriteOptions{Previous: conn.output == outputJSON, IdempotencyKey: key}
		r, err := cl.IncrCounter(ctx, args[0], by, *counter, o)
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
