package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func (a *app) pinCommand() *cobra.Command {
	var ttl string
	cmd := &cobra.Command{
		Use:   "pin REV --ttl 1h",
		Short: "Keep history from REV on for a time, and print the pin's id",
		Args:  cobra.ExactArgs(1),
	}
	conn := a.connectionFlags(cmd)
	var o client.OnceOptions
	onceFlag(cmd, &o.IdempotencyKey)
	cmd.Flags().StringVar(&ttl, "ttl", "", fmt.Sprintf("how long to keep the history, at most %s", kv.MaxPinTTL))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		rev, err := parseRevision("REV", args[0])
		if err != nil {
			return err
		}
		if ttl == "" {
			return usagef("pin needs --ttl, how long to hold the history, such as 1h")
		}
		d, err := config.ParseDuration(ttl)
		if err != nil {
			return usagef("bad value %q for --ttl: %w", ttl, err)
		}
		if d <= 0 || d > kv.MaxPinTTL {
			return usagef("bad value %q for --ttl: want more than 0 and at most %s", ttl, kv.MaxPinTTL)
		}
		return conn.do(cmd, func(ctx context.Context, cl *client.Client) error {
			pin, err := cl.Pin(ctx, rev, d, o)
			if err != nil {
				return err
			}
			switch conn.output {
			case outputJSON:
				return printJSON(a.out, wire.Pin(pin))
			case outputTable:
				return printPins(a.out, conn.output, []kv.Pin{pin})
			}
			_, err = fmt.Fprintln(a.out, pin.ID)
			return err
		})
	}
	return cmd
}

func printPins(w io.Writer, output string, pins []kv.Pin) error {
	rows := [][]string{{"ID", "REVISION", "EXPIRES"}}
	for _, p := range pins {
		rows = append(rows, []string{p.ID, fmt.Sprint(p.Revision), p.ExpiresAt.Format(time.RFC3339Nano)})
	}
	return printTable(w, output, rows)
}

func parseRevision(name, text string) (kv.Revision, error) {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n == 0 {
		return 0, usagef("bad value %q for %s: want a revision, such as 12", text, name)
	}
	return kv.Revision(n), nil
}
