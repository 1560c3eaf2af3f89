package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/wire"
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
	conn := a.connectionFlags(cmd)
	reading := readFlags(cmd)
	cmd.Flags().Var((*nonEmpty)(&prefix), "prefix", "only keys with this prefix")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		o, err := reading.options()
		if err != nil {
			return err
		}
		return conn.stream(cmd, func(ctx context.Context, cl *client.Client) error {
			var res client.ExportResult
			export := func(w io.Writer) error {
				bar, done := a.progress("export", -1)
				defer done()
				buf := bufio.NewWriterSize(io.MultiWriter(w, bar), 256<<10)
				var err error
				if res, err = cl.Export(ctx, buf, prefix, o); err != nil {
					return err
				}
				return buf.Flush()
			}
			if len(args) == 0 || isOutput(args[0]) {
				return export(a.out)
			}
			if err := local(args[0]); err != nil {
				return err
			}
			if err := writeWhole(args[0], export); err != nil {
				return err
			}
			return conn.printResult(countOutput{res.Count, uint64(res.Revision)}, res.Count, fmt.Sprintf("exported %d keys of revision %d", res.Count, res.Revision))
		})
	}
	return cmd
}

func (a *app) importCommand() *cobra.Command {
	var o client.ImportOptions
	cmd := &cobra.Command{
		Use:   "import [FILE]",
		Short: "Import keys from JSON lines",
		Long: `Load JSON lines. A line in the format of sett export stores a key, and {"delete":KEY}
deletes one. A truncated export is rejected. A FILE is checked for that before anything
is loaded.
Loading the same lines again does no harm.

If a line is invalid, the lines before it stay loaded, and the error names the line.`,
		Args: cobra.MaximumNArgs(1),
	}
	conn := a.connectionFlags(cmd)
	cmd.Flags().BoolVar(&o.Partial, "partial", false, "load a truncated export up to its end")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		in, size := a.in, int64(-1)
		if len(args) > 0 && args[0] != "-" {
			f, err := os.Open(args[0])
			if err != nil {
				return err
			}
			defer f.Close()
			if size, err = checkFile(f, o); err != nil {
				return err
			}
			in = f
		}
		return conn.stream(cmd, func(ctx context.Context, cl *client.Client) error {
			bar, done := a.progress("import", size)
			defer done()
			res, err := cl.Import(ctx, io.TeeReader(in, bar), o)
			if err != nil {
				return err
			}
			done()
			return conn.printResult(wire.Loaded(res), res.Applied, fmt.Sprintf("loaded %d lines, the last at revision %d", res.Applied, res.Revision))
		})
	}
	return cmd
}

// checkFile returns the size of f, or -1 if f is not a regular file. It returns an error if f is a
// truncated export, unless o.Partial is set or f is not a regular file.
func checkFile(f *os.File, o client.ImportOptions) (int64, error) {
	info, err := f.Stat()
	switch {
	case err != nil:
		return 0, err
	case info.IsDir():
		return 0, usagef("%s is a directory; name the file in it", f.Name())
	case !info.Mode().IsRegular():
		return -1, nil
	case o.Partial:
		return info.Size(), nil
	}
	return info.Size(), client.CheckExport(f, info.Size())
}
