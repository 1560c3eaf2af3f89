package main

import (
	"context"
	"os"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
)

func (a *app) txnCommand() *cobra.Command {
	var file, key string
	cmd := &cobra.Command{
		Use:   "txn [-f FILE]",
		Short: "Run a transaction given as JSON, and print its result",
		Long: `Run a transaction atomically and print its result. Both are JSON, as for POST /v1/txn.
The transaction is read from FILE or from standard input.

A transaction with only gets and ranges is a read, and takes the flags of reads.

The exit code is 0 even if the conditions failed and the "else" operations ran.
The field "succeeded" of the result says which branch ran.`,
		Example: `  echo '{"if":[{"key":"lock","exists":false}],"then":[{"put":{"key":"lock","value":"me"}}]}' | sett txn`,
		Args:    cobra.NoArgs,
	}
	conn := a.connectionFlags(cmd)
	cmd.Flags().StringVarP(&file, "file", "f", "", "read the transaction from here (default or -: standard input)")
	onceFlag(cmd, &key)
	rd := readFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		opts, err := rd.options()
		if err != nil {
			return err
		}
		body, err := a.input(file)
		if err != nil {
			return err
		}
		return conn.do(cmd, func(ctx context.Context, cl *client.Client) error {
			res, err := cl.TxnJSON(ctx, body, key, opts)
			if err != nil {
				return err
			}
			_, err = a.out.Write(res)
			return err
		})
	}
	return cmd
}

// input reads the named file, or standard input if the name is "" or "-".
func (a *app) input(file string) ([]byte, error) {
	if file == "" || file == "-" {
		return readInput(a.in, "standard input")
	}
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readInput(f, file)
}
