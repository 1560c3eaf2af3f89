package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

func (a *app) compactCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "compact REV", Short: "Discard history before REV, except pinned revisions", Args: cobra.ExactArgs(1),
		Long: `Discard the history before REV, except pinned revisions. Those changes can't be undone
afterwards, whatever undo-window says. REV may be a time, such as 1h (ago) or now.

"sett compact now" also erases the values that the newest revision has replaced or deleted,
such as a secret. Backups keep their copies. A standby repeats the erasure.

The exit code is 4 if a pin keeps a part of that history.`,
	}
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		res, err := compact(ctx, cl, args[0], input.Word(args[0]) == "now")
		switch {
		case err != nil:
			return err
		case len(res.HeldBy) > 0:
			err = fmt.Errorf("these pins keep the later history, and its deleted values: %s; "+
				"run sett unpin, and compact again", strings.Join(res.HeldBy, ", "))
		}
		printed := conn.printResult(wire.Compaction(res), res.To, fmt.Sprintf("compacted to revision %d", res.To))
		if err != nil {
			return &codedError{exitPrecondition, err}
		}
		return printed
	})
}

// compact discards all history, or that before a revision or a time.
func compact(ctx context.Context, cl *client.Client, before string, all bool) (kv.Compaction, error) {
	if all {
		return cl.CompactAll(ctx)
	}
	rev, err := revisionOrTime(ctx, cl, before)
	if err != nil {
		return kv.Compaction{}, err
	}
	return cl.Compact(ctx, rev)
}

func (a *app) pinCommand() *cobra.Command {
	var ttl time.Duration
	cmd := &cobra.Command{
		Use:   "pin REV --ttl 1h",
		Short: "Keep history from REV (a revision or a time) on, and print the pin's id",
		Args:  cobra.ExactArgs(1),
	}
	var o client.OnceOptions
	onceFlag(cmd, &o.IdempotencyKey)
	cmd.Flags().Var(parsed(&ttl, "", positive), "ttl",
		fmt.Sprintf("how long to keep the history, at most %s", kv.MaxPinTTL))
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		rev, err := revisionOrTime(ctx, cl, args[0])
		if err != nil {
			return err
		}
		if ttl == 0 || ttl > kv.MaxPinTTL {
			return usagef("pin needs --ttl, how long to hold the history, such as 1h and at most %s", kv.MaxPinTTL)
		}
		pin, err := cl.Pin(ctx, rev, ttl, o)
		if err != nil {
			return err
		}
		if conn.output == outputTable {
			return conn.printTable(nil, pinRows(pin))
		}
		return conn.printDone(wire.Pin(pin), "%s", pin.ID)
	})
}

func pinRows(pins ...kv.Pin) [][]string {
	rows := [][]string{{"ID", "REVISION", "EXPIRES"}}
	for _, p := range pins {
		rows = append(rows, []string{p.ID, fmt.Sprint(p.Revision), p.ExpiresAt.Format(time.RFC3339Nano)})
	}
	return rows
}

func (a *app) pinsCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "pins", Short: "List pins", Args: cobra.NoArgs}
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
		pins, err := cl.Pins(ctx)
		if err != nil {
			return err
		}
		return conn.printTable(wire.NewPins(pins), pinRows(pins...))
	})
}

func (a *app) unpinCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "unpin ID", Short: "Delete a pin (exit code 3 if it is absent)", Args: cobra.ExactArgs(1)}
	var o client.OnceOptions
	onceFlag(cmd, &o.IdempotencyKey)
	return a.clientCommand(cmd, func(ctx context.Context, _ *connection, cl *client.Client, args []string) error {
		if err := cl.Unpin(ctx, args[0], o); err != nil {
			return err
		}
		return a.printf("%s holds nothing any more\n", args[0])
	})
}
