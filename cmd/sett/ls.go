package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func (a *app) lsCommand() *cobra.Command {
	var o client.ListOptions
	var count bool
	cmd := &cobra.Command{
		Use:     "ls [PREFIX]",
		Aliases: []string{"list"},
		Short:   "List keys, one per line",
		Long: `List all keys, or those that begin with PREFIX, one per line. All come from one revision.
On a terminal, a key with control characters is quoted; a pipe gets every key unescaped.
--output json prints each key with its value as a line of JSON.
--output table shows revision, version, size and expiry.
The exit code is 3 if PREFIX or --match matches no key, but --count then prints 0.

  sett ls app/
  sett ls --prefix app/ --delimiter /
  sett ls --match 'app/*/host'`,
		Args: cobra.MaximumNArgs(1),
	}
	a.readFlags(cmd, &o.ReadOptions)
	limitFlag(cmd, &o.Limit, "list at most this many keys (default all)")
	prefix := addPrefixFlag(cmd, "list the keys with this prefix; the same as the argument")
	matchFlag(cmd, &o.Match)
	cmd.Flags().BoolVar(&o.Reverse, "reverse", false, "from the last key to the first")
	cmd.Flags().StringVar(&o.Delimiter, "delimiter", "", "group keys by this delimiter after PREFIX, such as /")
	cmd.Flags().BoolVar(&count, "count", false, "print only how many keys there are")
	return a.streamCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		if count && (o.Limit != 0 || o.Delimiter != "") {
			return usagef("--count counts all keys: leave out --limit and --delimiter")
		}
		if count {
			return conn.printCount(ctx, cl, prefix.value, o)
		}
		return conn.listKeys(ctx, cl, prefix.value, o)
	})
}

// listKeys prints the keys with a prefix. It reads no more of them than the output shows.
func (c *connection) listKeys(ctx context.Context, cl *client.Client, prefix string, o client.ListOptions) error {
	o.Sizes = c.output == outputTable
	o.KeysOnly = c.output != outputJSON && !o.Sizes
	return c.list(ctx, cl, prefix, o, c.printEntries)
}

func (c *connection) printCount(ctx context.Context, cl *client.Client, prefix string, o client.ListOptions) error {
	n, rev, err := cl.CountMatching(ctx, kv.PrefixRange(prefix), o.Match, o.ReadOptions)
	if err != nil {
		return err
	}
	if n == 0 && cli.PrefixMistake(strings.TrimLeft(prefix, "/")) != "" {
		return noMatch(prefix)
	}
	return c.printResult(countOutput{n, uint64(rev)}, n, fmt.Sprint(n))
}

// countOutput is a number of keys in JSON.
type countOutput struct {
	Count    uint64 `json:"count"`
	Revision uint64 `json:"revision"`
}

// list passes the pages of the keys with a prefix to show. o.Limit bounds all pages together; 0 means no limit.
func (c *connection) list(
	ctx context.Context, cl *client.Client, prefix string, o client.ListOptions, show func([]kv.ScanEntry) error,
) error {
	found := false
	for left, bounded := o.Limit, o.Limit > 0; ; {
		o.Limit = min(left, kv.MaxRangeLimit)
		page, err := cl.List(ctx, kv.PrefixRange(prefix), o)
		if err != nil {
			return err
		}
		entries := entriesOf(page, o.Reverse)
		c.marksItem = page.RequiresTokens
		found = found || len(entries) > 0
		if !found && !page.More && (prefix != "" || o.Match != nil) {
			return noMatch(prefix)
		}
		if len(entries) > 0 || !page.More {
			if err := show(entries); err != nil {
				return err
			}
		}
		left -= min(left, len(entries))
		if !page.More || bounded && left == 0 {
			return nil
		}
		o.After = page.Next
	}
}

// entriesOf returns the keys and common prefixes of a page in one sorted list.
func entriesOf(p client.Page, reverse bool) []kv.ScanEntry {
	list := make([]kv.ScanEntry, 0, len(p.Items)+len(p.CommonPrefixes))
	for _, item := range p.Items {
		list = append(list, kv.ScanEntry{Item: item})
	}
	for _, prefix := range p.CommonPrefixes {
		list = append(list, kv.ScanEntry{CommonPrefix: prefix})
	}
	slices.SortFunc(list, func(a, b kv.ScanEntry) int {
		if reverse {
			a, b = b, a
		}
		return strings.Compare(nameOf(a), nameOf(b))
	})
	return list
}

func nameOf(e kv.ScanEntry) string { return e.Item.Key + e.CommonPrefix }

func (c *connection) printEntries(entries []kv.ScanEntry) error {
	if c.output == outputTable {
		rows := [][]string{{"KEY", "REVISION", "VERSION", "SIZE", "EXPIRES"}}
		for _, e := range entries {
			row := []string{fmt.Sprintf("%q", nameOf(e)), "", "", "", ""}
			if it := &e.Item; e.CommonPrefix == "" {
				size := strconv.Itoa(it.Size())
				row = []string{row[0], fmt.Sprint(it.ModRevision), fmt.Sprint(it.Version), size, keyExpiry(it)}
			}
			rows = append(rows, row)
		}
		return c.printTable(nil, rows)
	}
	var text []byte
	for _, e := range entries {
		switch {
		case c.output != outputJSON:
			text = append(text, c.app.listed(nameOf(e))...)
		case e.CommonPrefix != "":
			text = wire.AppendCommonPrefix(text, e.CommonPrefix)
		default:
			text = wire.MarkItem(wire.AppendItem(text, &e.Item, nil), c.marksItem)
			c.marksItem = false
		}
		text = append(text, '\n')
	}
	return c.app.write(text)
}
