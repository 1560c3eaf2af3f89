package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

func (a *app) getCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "get KEY", Short: "Print the raw value of a key", Args: cobra.ExactArgs(1)}
	conn := a.connectionFlags(cmd)
	reading := readFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		o, err := reading.options()
		if err != nil {
			return err
		}
		return conn.do(cmd, func(ctx context.Context, cl *client.Client) error {
			if conn.output == outputDefault || conn.output == outputRaw {
				item, _, err := cl.Get(ctx, args[0], o)
				if err != nil {
					return err
				}
				_, err = a.out.Write(item.Value)
				return err
			}
			// The response with the bare value does not tell whether a content type was stored with it.
			r, err := cl.View(ctx, kv.Txn{Then: []kv.Op{{Kind: kv.OpGet, Key: args[0]}}}, o)
			if err != nil {
				return err
			}
			if r.Ops[0].Item == nil {
				return kv.Errorf(kv.CodeNotFound, "there is no such key at revision %d", r.Revision)
			}
			return conn.printItem(*r.Ops[0].Item)
		})
	}
	return cmd
}

// printItem prints an item as JSON or as a table.
func (c *connection) printItem(item kv.Item) error {
	if c.output == outputJSON {
		return printForm(c.app.out, item)
	}
	expires := "never"
	if !item.ExpiresAt.IsZero() {
		expires = item.ExpiresAt.Format(time.RFC3339Nano)
	}
	return printTable(c.app.out, c.output, [][]string{
		{"KEY", "BYTES", "REVISION", "CREATED AT", "VERSION", "CONTENT TYPE", "EXPIRES", "VALUE"},
		{
			fmt.Sprintf("%q", item.Key), strconv.Itoa(len(item.Value)), fmt.Sprint(item.ModRevision), fmt.Sprint(item.CreateRevision),
			fmt.Sprint(item.Version), item.ContentType, expires, fmt.Sprintf("%q", item.Value),
		},
	})
}
