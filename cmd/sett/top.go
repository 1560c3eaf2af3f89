package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

const (
	topInterval = 2 * time.Second
	// topFrameLines is the number of lines on the screen that are no rows.
	topFrameLines = 9
	clearScreen   = "\x1b[H\x1b[2J"
)

func (a *app) topCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "top [--by requests|bytes] [--depth N]",
		Short: "Show the busiest prefixes, keys and clients, live",
		Long: `Show the busiest prefixes, keys and clients of the whole cluster, through both APIs.
On a terminal the figures change every two seconds until you press Ctrl-C. Otherwise
they are printed once, with exit code 5 if they lack a node.

The token needs the permission debug, and sees only prefixes and keys that it may read.`,
		Args: cobra.NoArgs,
	}
	q := kv.TopQuery{Depth: kv.DefaultTopDepth, Limit: kv.DefaultTopLimit}
	by := cmd.Flags().String("by", "requests", "rank by requests or by bytes")
	cmd.Flags().Var(between(&q.Depth, 1, kv.MaxTopDepth), "depth", "levels of a prefix, 1 to 3")
	cmd.Flags().Var(between(&q.Limit, 1, kv.MaxTopLimit), "limit",
		"rows of each list, 1 to 100; by default fewer on a small screen")
	once := cmd.Flags().Bool("once", false, "print the figures once, also on a terminal")
	return a.streamCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
		q.ByBytes = input.Word(*by) == "bytes"
		if !q.ByBytes && input.Word(*by) != "requests" {
			return usagef("bad value %q for --by: want requests or bytes", *by)
		}
		live := !*once && isTerminal(a.out) && cmp.Or(conn.output, outputTable) == outputTable
		for {
			if _, lines := screenSize(a.out); live && lines > 0 && !cmd.Flags().Changed("limit") {
				q.Limit = min(max((lines-topFrameLines)/3, 1), kv.DefaultTopLimit)
			}
			top, err := cl.Top(ctx, q)
			if err == nil && live {
				err = a.writeVerbatim([]byte(clearScreen))
			}
			if err == nil {
				err = conn.printTop(top)
			}
			if err == nil && len(top.Missing) > 0 {
				lack := fmt.Errorf("the figures lack the clients of %q: no response, or an older version", top.Missing)
				if !live {
					return &codedError{exitUnavailable, lack}
				}
				a.warnOf(lack.Error())
			}
			if live && (ctx.Err() != nil || err == nil && !wait.For(ctx, topInterval)) {
				return nil //nolint:nilerr // Ctrl-C is the usual end
			}
			if err != nil || !live {
				return err
			}
		}
	})
}

// printTop prints a line of totals and three tables. A row of raw output begins with its kind instead.
func (c *connection) printTop(top kv.Top) error {
	if c.output == outputJSON {
		return c.printJSON(wire.NewTop(top))
	}
	raw := c.output == outputRaw
	if t := top.Total; !raw {
		if err := c.app.printf("%s reads, %s writes and %s a second\n", rateText(t.Reads), rateText(t.Writes), status.ByteCount(uint64(t.Bytes))); err != nil {
			return err
		}
	}
	for _, list := range []struct {
		kind string
		rows []kv.TopRow
	}{{"prefix", top.Prefixes}, {"key", top.Keys}, {"client", top.Clients}} {
		table := [][]string{{"\nREADS/S", "WRITES/S", "BYTES/S", strings.ToUpper(list.kind)}}
		for _, r := range list.rows {
			row := []string{rateText(r.Reads), rateText(r.Writes), status.ByteCount(uint64(r.Bytes)), strconv.Quote(r.Name)}
			if raw {
				row = []string{list.kind, row[0], row[1], fmt.Sprintf("%.0f", r.Bytes), row[3]}
			}
			table = append(table, row)
		}
		if err := c.printTable(nil, table); err != nil {
			return err
		}
	}
	return nil
}

// rateText has a decimal only for small rates.
func rateText(perSecond float64) string {
	if perSecond > 0 && perSecond < 10 {
		return fmt.Sprintf("%.1f", perSecond)
	}
	return fmt.Sprintf("%.0f", perSecond)
}
