package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

func (a *app) getCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "get KEY | get --prefix PREFIX",
		Short: "Print the raw value of a key, or all keys with a prefix and their values",
		Long: `Print the value of a key as it is, without a line end. The exit code is 3 if the key is absent.

With --prefix, print each key and then its value, each followed by a line end. All come from
one revision. --output raw prints only the values, and --output json a line for each key.
The exit code is 3 if no key has the prefix.

  sett get app/mode
  sett get --prefix app/ -o json`,
		Args: cobra.MaximumNArgs(1),
	}
	conn := a.connectionFlags(cmd)
	var o client.ListOptions
	a.readFlags(cmd, &o.ReadOptions)
	limitFlag(cmd, &o.Limit, "with --prefix: print at most this many keys (default all)")
	prefix := addPrefixFlag(cmd, "print all keys with this prefix")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		switch {
		case prefix.given:
			return conn.stream(func(ctx context.Context, cl *client.Client) error {
				return conn.list(ctx, cl, prefix.value, o, conn.printValues)
			})
		case len(args) == 0 || o.Limit != 0:
			return usagef("get takes a KEY or --prefix PREFIX; --limit needs --prefix")
		}
		return conn.do(func(ctx context.Context, cl *client.Client) error {
			if conn.output == outputDefault || conn.output == outputRaw {
				item, _, err := cl.Get(ctx, args[0], o.ReadOptions)
				if err != nil {
					return err
				}
				return a.writeVerbatim(item.Value)
			}
			item, err := conn.storedItem(ctx, cl, args[0], o.ReadOptions)
			if err != nil {
				return err
			}
			return conn.printItems([]kv.ScanEntry{{Item: *item}})
		})
	}
	return cmd
}

// storedItem reads a key. Unlike Client.Get, it learns the stored content type, and whether tokens are required.
func (c *connection) storedItem(
	ctx context.Context, cl *client.Client, key string, o kv.ReadOptions,
) (*kv.Item, error) {
	if err := (kv.ClusterSettings{MaxKeyBytes: kv.MaxKeyBytesBound}).CheckKey(key); err != nil {
		return nil, err
	}
	page, err := cl.List(ctx, client.KeyRange(key), client.ListOptions{ReadOptions: o})
	if err != nil {
		return nil, err
	}
	if len(page.Items) == 0 {
		return nil, kv.Errorf(kv.CodeNotFound, "there is no such key at revision %d", page.Revision)
	}
	c.marksItem = page.RequiresTokens
	return &page.Items[0], nil
}

func (c *connection) printValues(entries []kv.ScanEntry) error {
	if c.output == outputJSON || c.output == outputTable {
		return c.printItems(entries)
	}
	var text []byte
	for _, e := range entries {
		if c.output != outputRaw {
			text = append(append(text, c.app.listed(e.Item.Key)...), '\n')
		}
		text = append(append(text, e.Item.Value...), '\n')
	}
	return c.app.writeVerbatim(text)
}

// printItems prints items as JSON or as a table.
func (c *connection) printItems(entries []kv.ScanEntry) error {
	if c.output == outputJSON {
		return c.printEntries(entries)
	}
	rows := [][]string{{"KEY", "BYTES", "REVISION", "CREATE REVISION", "VERSION", "CONTENT TYPE", "EXPIRES", "VALUE"}}
	for _, e := range entries {
		item := &e.Item
		rows = append(rows, []string{
			fmt.Sprintf("%q", item.Key), strconv.Itoa(len(item.Value)), fmt.Sprint(item.ModRevision), fmt.Sprint(item.CreateRevision),
			fmt.Sprint(item.Version), item.ContentType, keyExpiry(item), fmt.Sprintf("%q", item.Value),
		})
	}
	return c.printTable(nil, rows)
}
