package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/input"
	badgerimport "github.com/settkv/sett/internal/transfer/badger"
	"github.com/settkv/sett/internal/transfer/json/dump"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func (a *app) importCommand() *cobra.Command {
	var o dump.Options
	var format string
	var etcd etcdImport
	cmd := &cobra.Command{
		Use:   "import [FILE | DIR | BADGER-FILE...]",
		Short: "Import keys from Badger or from JSON of Sett, Consul or etcd, or move all data of etcd",
		Long: `Load keys from FILE, or from standard input if FILE is - or absent. The input is one of:

  - the output of sett export
  - objects such as {"key":KEY,"value":VALUE} and {"delete":KEY}: one on each line,
    indented, or in an array
  - the output of consul kv export, or of Consul's GET /v1/kv/?recurse
  - the output of etcdctl get -w json
  - a full or incremental backup of Badger v2, v3 or v4, from badger backup or DB.Backup:
    plain, gzip or zstd
  - DIR, the directory of a closed Badger v2 database, which stays unchanged

The base64 of Consul and etcd is decoded. Their leases, sessions and flags are dropped,
with a warning. Leased keys of sett export are skipped, with a warning. If the format is
ambiguous, the error asks for --format.

A truncated export or array is rejected. A FILE is checked for that before anything is
loaded. If an entry is invalid, the error names it and says how many were loaded before it.
Loading the same input again does no harm.

` + badgerImportHelp + `

--from-etcd and --from-etcd-snapshot replace all data by that of a running etcd, or of its
snapshot or db file. They keep revisions, versions and leases, so that Kubernetes continues
where it stopped. Stop etcd's clients first. The cluster's revision must be below etcd's.
Users, passwords and roles are copied first, and if etcd required a login, the cluster does
from then on. If the import fails, no key changes.`,
		Example: `  sett import badger.bak
  sett import full.bak monday.bak tuesday.bak
  sett import /var/lib/app/badger --badger-key-file app.key
  consul kv export | sett import
  etcdctl get "" --prefix -w json | sett import
  sett import --from-etcd https://etcd1:2379 --etcd-cacert ca.crt --etcd-cert c.crt --etcd-key c.key
  sett import --from-etcd-snapshot snapshot.db`,
		Args: cobra.ArbitraryArgs,
	}
	conn := a.connectionFlags(cmd)
	cmd.Flags().BoolVar(&o.Partial, "partial", false, "load a truncated input up to its end")
	cmd.Flags().StringVar(&format, "format", "auto",
		"auto, badger, sett (keys and values are text), consul (values are base64) or etcd (both are base64)")
	etcd.addFlags(cmd)
	badger := addBadgerFlags(cmd, conn)
	badger.addDirectoryFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if err := etcd.checkFlags(cmd, args); err != nil {
			return err
		}
		name := cmp.Or(cmp.Or(args...), input.Stdin)
		info := input.Stat(name)
		isDir := name != input.Stdin && info != nil && info.IsDir()
		if !isDir && badger.keyFile+badger.valueDir != "" {
			return usagef("--badger-key-file and --badger-value-dir need the directory of a database, "+
				"and %s is none; Badger does not encrypt its backups", shownName(name))
		}
		if etcd.wanted() {
			return conn.stream(func(ctx context.Context, cl *client.Client) error { return etcd.run(ctx, conn, cl) })
		}
		if o.Format, err = dump.ParseFormat(format); err != nil {
			return usagef("bad value %q for --format: %w", format, err)
		}
		if len(args) > 0 && args[0] == "" {
			return usagef("FILE is empty; name a file, or - for standard input")
		}
		badger.options.Partial = o.Partial
		if len(args) > 1 {
			return badger.runFiles(args, o.Format)
		}
		if isDir && (o.Format == dump.Auto || o.Format == dump.Badger) {
			return badger.runDirectory(name)
		}
		in, err := a.openFile(name)
		if err != nil {
			return err
		}
		defer in.Close()
		var whole io.Reader = in
		if name == input.Stdin {
			whole = a.in // a redirected file needs no copy
		}
		whole, isBadger := badgerimport.Detect(whole)
		switch {
		case o.Format == dump.Badger || o.Format == dump.Auto && isBadger:
			return badger.run(func(src *badgerimport.Source) error { return src.Add(whole) })
		case isBadger:
			return fmt.Errorf("the input is a backup of Badger; leave out --format %s", o.Format)
		}
		return conn.importJSON(whole, o)
	}
	return cmd
}

// importJSON loads any input that package dump reads.
func (c *connection) importJSON(in io.Reader, o dump.Options) (err error) {
	a := c.app
	size := int64(-1)
	if f, ok := in.(*os.File); ok && in != a.in {
		if size, err = checkFile(f, o); err != nil {
			return err
		}
	}
	bar, done := a.progress("import", size)
	defer done()
	// Open may wait for input. It runs before stream catches signals, so that they still end the command.
	lines, err := dump.Open(io.TeeReader(in, bar), o)
	if err != nil {
		return err
	}
	a.warnOf(lines.Doubt()) // before the load, which may fail after it has stored some lines
	return c.stream(func(ctx context.Context, cl *client.Client) error {
		res, err := importLines(ctx, cl, lines, o)
		if err != nil {
			return err
		}
		done()
		a.warnOf(lines.Warnings()...)
		if res.SkippedLeased > 0 {
			a.warnOf(fmt.Sprintf("skipped %d of %d lines, because their keys had a lease or were claims of jobs; "+
				"sett snapshot save and sett restore keep leased keys", res.SkippedLeased, res.Applied))
		}
		loaded := res.Applied - res.SkippedLeased
		return c.printResult(wire.Loaded(res), loaded,
			fmt.Sprintf("loaded %d lines, the last at revision %d", loaded, res.Revision))
	})
}

// importLines loads lines. If they were converted, its errors name the entries of the input.
func importLines(ctx context.Context, cl *client.Client, lines *dump.Reader, o dump.Options) (client.LoadResult, error) {
	if !lines.Converts() {
		return cl.Import(ctx, lines, client.ImportOptions{Partial: o.Partial})
	}
	res, err := cl.Load(ctx, lines)
	if err != nil { // the upload may still read lines, so Err must not be called
		if e := *kv.AsError(err); e.Line != 0 {
			if cause, ok := strings.CutPrefix(e.Msg, wire.AtLine(e.Line)); ok {
				e.Msg = fmt.Sprintf("entry %d: %s", e.Line, cause)
			}
			e.Line = 0 // or advice.Line would count lines
			return res, &codedError{exitCode(err), fmt.Errorf("%w; entries loaded before it: %d", &e, e.Applied)}
		}
		return res, err
	}
	if err := lines.Err(); err != nil {
		return res, fmt.Errorf("%w; entries loaded: %d", err, res.Applied)
	}
	return res, nil
}

// checkFile returns the size of f, or -1 if f is not a regular file. It returns an error if a regular file is truncated,
// unless o.Partial is set, or if the file needs a conversion that fails. It doesn't move the offset of f.
func checkFile(f *os.File, o dump.Options) (int64, error) {
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return -1, err
	}
	lines, err := dump.Open(io.NewSectionReader(f, 0, info.Size()), o)
	switch {
	case err != nil:
		return 0, err
	case lines.Converts():
		_, _ = io.Copy(io.Discard, lines) // Err has the error
		if err := lines.Err(); err != nil {
			return 0, fmt.Errorf("%w; nothing was loaded", err)
		}
	case !o.Partial:
		err = client.CheckExport(f, info.Size())
	}
	return info.Size(), err
}
