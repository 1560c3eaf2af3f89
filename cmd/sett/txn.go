package main

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func (a *app) txnCommand() *cobra.Command {
	var file, key string
	cmd := &cobra.Command{
		Use:   "txn [FILE]",
		Short: "Run a transaction given as JSON, and print its result",
		Long: `Run a transaction atomically and print its result. Both are JSON, as for POST /v1/txn.
The transaction is read from FILE, or from standard input if FILE is - or absent.

A transaction with only gets and ranges is a read, and takes the flags of reads.

The exit code is 4 if a condition has failed, unless an operation that writes has run, such
as a put in "else". The result is printed in both cases.`,
		Example: `  echo '{"if":[{"key":"lock","exists":false}],"then":[{"put":{"key":"lock","value":"me"}}]}' | sett txn`,
		Args:    cobra.MaximumNArgs(1),
	}
	cmd.Flags().StringVarP(&file, "file", "f", "", "the same as FILE")
	onceFlag(cmd, &key)
	var reading kv.ReadOptions
	a.readFlags(cmd, &reading)
	force := cmd.Flags().Bool("force", false, "take * in a prefix as an ordinary character")
	var body []byte
	var t kv.Txn
	prepare(cmd, func(args []string) (err error) {
		if len(args) > 0 && cmd.Flags().Changed("file") {
			return usagef("FILE can't be combined with --file")
		}
		body, err = a.readJSON(cmp.Or(cmp.Or(args...), file))
		if err != nil {
			return err
		}
		t, err = parseTxn(body)
		if err != nil || *force {
			return err
		}
		return rejectWildcards(t)
	})
	return a.clientCommand(cmd, func(ctx context.Context, _ *connection, cl *client.Client, _ []string) error {
		res, err := cl.TxnJSON(ctx, body, key, reading)
		if err != nil {
			return err
		}
		if err := a.write(res); err != nil {
			return err
		}
		result, err := wire.ParseTxnResult(res, &t)
		if err == nil && failedWithoutWrites(result) {
			return &codedError{exitPrecondition, errors.New("a condition does not hold, and nothing was changed")}
		}
		return err
	})
}

// parseTxn parses a transaction within the limits that no cluster exceeds. The node checks its own.
func parseTxn(body []byte) (kv.Txn, error) {
	limits := kv.ClusterSettings{MaxKeyBytes: kv.MaxKeyBytesBound, MaxValueBytes: kv.MaxValueBytesBound}
	return wire.ParseTxn(body, limits, func(int64) error { return nil })
}

func rejectWildcards(t kv.Txn) error {
	for c, op := range t.Parts {
		var r kv.Range
		if op != nil {
			r = op.Range
		} else if c.Range != nil {
			r = *c.Range
		}
		if prefix, ok := r.Prefix(); ok && strings.Contains(prefix, "*") {
			return usagef("the prefix %q has no wildcards: it matches only keys that begin with exactly these "+
				"characters; give --force if you mean that", prefix)
		}
	}
	return nil
}

// failedWithoutWrites reports whether a condition has failed at any level, and no operation that writes has run.
func failedWithoutWrites(r kv.TxnResult) bool {
	failed := !r.Succeeded
	for op := range r.Results {
		switch op.Kind {
		case kv.OpTxn:
			failed = failed || !op.Txn.Succeeded
		case kv.OpGet, kv.OpRange:
		default:
			return false
		}
	}
	return failed
}
