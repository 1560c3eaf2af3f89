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
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/cli/survey"
	"github.com/settkv/sett/kv"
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
they are printed once.

The token needs the permission debug, and sees only prefixes and keys that it may read.`,
		Args: cobra.NoArgs,
	}
	var q kv.TopQuery
	by := cmd.Flags().String("by", "requests", "rank by requests or by bytes")
	cmd.Flags().IntVar(&q.Depth, "depth", kv.DefaultTopDepth, "levels of a prefix, 1 to 3")
	cmd.Flags().IntVar(&q.Limit, "limit", kv.DefaultTopLimit, "rows of each list, 1 to 100; by default fewer on a small screen")
	once := cmd.Flags().Bool("once", false, "print the figures once, also on a terminal")
	return a.streamCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
		switch q.ByBytes = input.Word(*by) == "bytes"; {
		case !q.ByBytes && input.Word(*by) != "requests":
			return usagef("bad value %q for --by: want requests or bytes", *by)
		case q.Depth < 1 || q.Depth > kv.MaxTopDepth:
			return usagef("bad value %d for --depth: want 1 to %d", q.Depth, kv.MaxTopDepth)
		case q.Limit < 1 || q.Limit > kv.MaxTopLimit:
			return usagef("bad value %d for --limit: want 1 to %d", q.Limit, kv.MaxTopLimit)
		}
		live := !*once && isTerminal(a.out) && cmp.Or(conn.output, outputTable) == outputTable
		for {
			if lines := screenLines(a.out); live && lines > 0 && !cmd.Flags().Changed("limit") {
				q.Limit = min(max((lines-topFrameLines)/3, 1), kv.DefaultTopLimit)
			}
			top, err := cl.Top(ctx, q)
			if err == nil && live {
				err = a.writeVerbatim([]byte(clearScreen))
			}
			if err == nil {
				err = conn.printTop(top)
			}
			if live && (ctx.Err() != nil || err == nil && !sleep.For(ctx, topInterval)) {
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
	if len(top.Missing) > 0 {
		c.app.warnOf(fmt.Sprintf("the figures lack the clients of %q: no response, or an older version", top.Missing))
	}
	if c.output == outputJSON {
		return c.printJSON(wire.NewTop(top))
	}
	raw := c.output == outputRaw
	if t := top.Total; !raw {
		if err := c.app.printf("%s reads, %s writes and %s a second\n", rateText(t.Reads), rateText(t.Writes), survey.ByteCount(uint64(t.Bytes))); err != nil {
			return err
		}
	}
	for _, list := range []struct {
		kind string
		rows []kv.TopRow
	}{{"prefix", top.Prefixes}, {"key", top.Keys}, {"client", top.Clients}} {
		table := [][]string{{"\nREADS/S", "WRITES/S", "BYTES/S", strings.ToUpper(list.kind)}}
		for _, r := range list.rows {
			row := []string{rateText(r.Reads), rateText(r.Writes), survey.ByteCount(uint64(r.Bytes)), strconv.Quote(r.Name)}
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
