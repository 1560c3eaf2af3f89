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
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func (a *app) historyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "history KEY",
		Short: "List the changes of a key, the newest first",
		Long: `List the puts, deletes and expiries of a key, the newest first, with their times and authors.
The exit code is 3 if the cluster keeps none. --output wide shows long values completely, and
--output json prints each change as a line of JSON.

  sett history app/mode --limit 5
  sett get app/mode --revision 12`,
		Args: cobra.ExactArgs(1),
	}
	var o client.HistoryOptions
	a.readFlags(cmd, &o.ReadOptions)
	limitFlag(cmd, &o.Limit, "list at most this many changes (default all)")
	return a.streamCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		o.Sizes = conn.output != outputJSON && conn.output != outputRaw && !conn.wide
		return conn.history(ctx, cl, args[0], o)
	})
}

// history prints the pages of a key's history. o.Limit bounds all pages together; 0 means no limit.
func (c *connection) history(ctx context.Context, cl *client.Client, key string, o client.HistoryOptions) error {
	for left, bounded := o.Limit, o.Limit > 0; ; {
		o.Limit = min(left, kv.MaxRangeLimit)
		page, err := cl.History(ctx, key, o)
		if err != nil {
			return err
		}
		first := o.After == ""
		if first && len(page.Changes) == 0 {
			return kv.Errorf(kv.CodeNotFound, "the key does not exist in the kept history, revisions %d to %d", page.OldestRevision, page.Revision)
		}
		if err := c.printChanges(page.Changes, first); err != nil {
			return err
		}
		left -= min(left, len(page.Changes))
		if !page.More && page.OldestRevision > 1 {
			fmt.Fprintf(c.app.err, "sett: the kept history begins at revision %d; the key may have had earlier changes\n", page.OldestRevision)
		}
		if !page.More || bounded && left == 0 {
			return nil
		}
		o.After = page.Next
	}
}

// printChanges prints a page of a history. Only the first page has a header.
func (c *connection) printChanges(changes []*kv.Event, first bool) error {
	var text []byte
	if first && c.output != outputJSON && c.output != outputRaw {
		text = appendChangeRow(text, []string{"REVISION", "CHANGE", "VERSION", "BYTES", "EXPIRES", "VALUE"}, "TIME", "BY")
	}
	for _, e := range changes {
		switch c.output {
		case outputJSON:
			text = append(wire.AppendEvent(text, e, false, nil), wire.EventEnd(false)+"\n"...)
		case outputRaw:
			text = append(text, strings.Join(changeRow(e, true), "\t")+"\n"...)
		default:
			text = appendChangeRow(text, changeRow(e, c.wide), shownTime(e.Attribution), shownAuthor(e.Attribution))
		}
	}
	return c.app.write(text)
}

// appendChangeRow appends a line of the table. The time and the author come last, because scripts count the columns.
func appendChangeRow(text []byte, cells []string, at, by string) []byte {
	return appendFixedRow(text, []int{10, 6, 7, 8, 24, 24, 20}, append(cells, at, by))
}

// appendFixedRow appends a line of a table. All columns but the last have fixed widths, so that all pages align.
func appendFixedRow(text []byte, widths []int, cells []string) []byte {
	for i, width := range widths {
		text = fmt.Appendf(text, "%-*s  ", width, cmp.Or(cells[i], "-"))
	}
	return append(text, cmp.Or(cells[len(cells)-1], "-")+"\n"...)
}

// changeRow returns the cells of a change. It truncates a long value unless whole is set.
func changeRow(e *kv.Event, whole bool) []string {
	if e.Type != kv.EventPut {
		return []string{fmt.Sprint(e.Revision), e.Type.String(), "", "", "", ""}
	}
	it := &e.Item
	value := shortened(it)
	if whole {
		value = fmt.Sprintf("%q", it.Value)
	}
	size := strconv.Itoa(it.Size())
	return []string{fmt.Sprint(e.Revision), e.Type.String(), fmt.Sprint(it.Version), size, keyExpiry(it), value}
}

// keyExpiry formats the end of a key, which may have a lease.
func keyExpiry(it *kv.Item) string {
	if it.Lease != 0 {
		return "lease " + it.Lease.String()
	}
	return expiry(it.ExpiresAt, time.RFC3339Nano)
}

// expiry formats the end of a key or a token.
func expiry(t time.Time, layout string) string {
	if t.IsZero() {
		return "never"
	}
	return t.Format(layout)
}
