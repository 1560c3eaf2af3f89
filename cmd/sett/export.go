package main

import (
	"bufio"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/backups"
	"github.com/settkv/sett/kv"
)

func (a *app) exportCommand() *cobra.Command {
	var prefix string
	cmd := &cobra.Command{
		Use:   "export [--prefix P] [FILE]",
		Short: "Export keys and values as JSON lines",
		Long: `Write all keys, or those that begin with a prefix, as lines of JSON: {"begin":true,…},
the JSON form of each key, {"end":true,"count":N,"revision":R}. All come from one
revision, even while writes continue.

FILE appears once it is complete and on disk. Standard output is complete if the exit
code is 0. The last line marks a complete export, and sett import checks it.`,
		Args: cobra.MaximumNArgs(1),
	}
	var reading kv.ReadOptions
	readFlags(cmd, &reading)
	cmd.Flags().Var((*nonEmpty)(&prefix), "prefix", "only keys with this prefix")
	return a.streamCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		var res client.ExportResult
		export := func(w io.Writer) error {
			bar, done := a.progress("export", -1)
			defer done()
			buf := bufio.NewWriterSize(io.MultiWriter(w, bar), 256<<10)
			var err error
			if res, err = cl.Export(ctx, buf, prefix, reading); err != nil {
				return err
			}
			if res.Count == 0 {
				a.warnPrefix(prefix)
			}
			return buf.Flush()
		}
		if len(args) == 0 || isOutput(args[0]) {
			return export(a.out)
		}
		if err := local(args[0]); err != nil {
			return err
		}
		path, err := input.Path(args[0])
		if err != nil {
			return usagef("bad value %q for FILE: %w", args[0], err)
		}
		if err := backups.WriteWhole(path, export); err != nil {
			return err
		}
		return conn.printResult(countOutput{res.Count, uint64(res.Revision)}, res.Count, fmt.Sprintf("exported %d keys of revision %d", res.Count, res.Revision))
	})
}
