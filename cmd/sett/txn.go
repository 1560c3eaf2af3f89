package main

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/cli/advice"
	"github.com/settkv/sett/kv"
)

func (a *app) txnCommand() *cobra.Command {
	var file, key string
	cmd := &cobra.Command{
		Use:   "txn [FILE]",
		Short: "Run a transaction given as JSON, and print its result",
		Long: `Run a transaction atomically and print its result. Both are JSON, as for POST /v1/txn.
The transaction is read from FILE, or from standard input if FILE is - or absent.

A transaction with only gets and ranges is a read, and takes the flags of reads.

The exit code is 0 even if the conditions failed and the "else" operations ran.
The field "succeeded" of the result says which branch ran.`,
		Example: `  echo '{"if":[{"key":"lock","exists":false}],"then":[{"put":{"key":"lock","value":"me"}}]}' | sett txn`,
		Args:    cobra.MaximumNArgs(1),
	}
	cmd.Flags().StringVarP(&file, "file", "f", "", "the same as FILE")
	onceFlag(cmd, &key)
	var reading kv.ReadOptions
	a.readFlags(cmd, &reading)
	var body []byte
	prepare(cmd, func(args []string) (err error) {
		if len(args) > 0 && cmd.Flags().Changed("file") {
			return usagef("FILE can't be combined with --file")
		}
		body, err = a.readJSON(cmp.Or(cmp.Or(args...), file))
		return err
	})
	return a.clientCommand(cmd, func(ctx context.Context, _ *connection, cl *client.Client, _ []string) error {
		res, err := cl.TxnJSON(ctx, body, key, reading)
		if err != nil {
			return err
		}
		a.warnOf(advice.TxnMistake(body))
		return a.write(res)
	})
}
