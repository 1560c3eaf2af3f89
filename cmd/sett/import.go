package main

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/wire"
)

func (a *app) importCommand() *cobra.Command {
	var o client.ImportOptions
	cmd := &cobra.Command{
		Use:   "import [FILE]",
		Short: "Import keys from JSON lines",
		Long: `Load lines of JSON: the JSON form of a key puts it, {"delete":KEY} deletes one. A
truncated export is rejected; if it is a file, before anything is loaded.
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
			return conn.printLoad(res)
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

func (c *connection) printLoad(r client.LoadResult) error {
	return c.printResult(wire.Loaded(r), r.Applied, fmt.Sprintf("loaded %d lines, the last at revision %d", r.Applied, r.Revision))
}
