package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func (a *app) compactCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "compact REV", Short: "Discard history before REV, except pinned revisions", Args: cobra.ExactArgs(1),
		Long: `Discard the history before REV, except pinned revisions. Those changes can't be undone
afterwards, whatever undo-window says. REV may be a time, such as 1h (ago) or now.

"sett compact now" also erases the values that the newest revision has replaced or deleted,
such as a secret. Backups keep their copies. A standby of feature level 5 repeats the erasure.`,
	}
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		res, err := a.compact(ctx, cl, args[0])
		if err != nil {
			return err
		}
		sentence := fmt.Sprintf("compacted to revision %d", res.To)
		if len(res.HeldBy) > 0 {
			sentence += " only, which these pins hold: " + strings.Join(res.HeldBy, ", ")
		}
		return conn.printResult(wire.Compaction(res), res.To, sentence)
	})
}

// compact discards the history before a revision or a time. For "now" it warns if deleted values stay readable.
func (a *app) compact(ctx context.Context, cl *client.Client, before string) (kv.Compaction, error) {
	if input.Word(before) != "now" {
		rev, err := revisionOrTime(ctx, cl, before)
		if err != nil {
			return kv.Compaction{}, err
		}
		return cl.Compact(ctx, rev)
	}
	res, err := cl.CompactAll(ctx)
	switch {
	case err != nil || res.Erased:
	case len(res.HeldBy) > 0:
		a.warnOf("pins keep deleted values readable; to erase them, run sett unpin and compact again")
	default:
		a.warnOf("below feature level 4, watches can still read the values that the newest revision has replaced; " +
			"to erase them, write any other key and compact again")
	}
	return res, err
}

func (a *app) pinCommand() *cobra.Command {
	var ttl string
	cmd := &cobra.Command{
		Use:   "pin REV --ttl 1h",
		Short: "Keep history from REV (a revision or a time) on, and print the pin's id",
		Args:  cobra.ExactArgs(1),
	}
	var o client.OnceOptions
	onceFlag(cmd, &o.IdempotencyKey)
	cmd.Flags().StringVar(&ttl, "ttl", "", fmt.Sprintf("how long to keep the history, at most %s", kv.MaxPinTTL))
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		rev, err := revisionOrTime(ctx, cl, args[0])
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
		pin, err := cl.Pin(ctx, rev, d, o)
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

func parseRevision(name, text string) (kv.Revision, error) {
	n, err := input.Revision(text)
	if err != nil || n == 0 {
		return 0, usagef("bad value %q for %s: want a revision, such as 12", text, name)
	}
	return kv.Revision(n), nil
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
