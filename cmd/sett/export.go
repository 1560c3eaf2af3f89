package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/rolling"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

type revisionOutput struct {
	Revision uint64 `json:"revision"`
}

func (a *app) exportCommand() *cobra.Command {
	var prefix, format string
	cmd := &cobra.Command{
		Use:   "export [--prefix P] [FILE]",
		Short: "Export keys and values as JSON lines, for Badger or for etcd",
		Long: `Write all keys, or those that begin with a prefix, as lines of JSON: {"begin":true,…},
the JSON form of each key, {"end":true,"count":N,"revision":R}. All come from one
revision, even while writes continue.

FILE appears once it is complete and on disk. Standard output is complete if the exit
code is 0. The last line marks a complete export, and sett import checks it. An existing
FILE is replaced only with --force. A --prefix that no key has exits with 3.

--format badger writes a file for badger restore and DB.Load of Badger v2, v3 and v4, with
keys, values, expiry and user metadata. A leased key gets its lease's time to live. Notes name
what Badger can't hold.

--format etcd writes the file of etcdctl snapshot save, with all keys, leases, users and
roles. etcdutl snapshot restore makes a cluster of etcd from it. Notes name what etcd
can't hold.`,
		Args: a.fileArgument(cobra.MaximumNArgs(1)),
	}
	var reading kv.ReadOptions
	a.readFlags(cmd, &reading)
	cmd.Flags().Var((*nonEmpty)(&prefix), "prefix", "only keys with this prefix")
	cmd.Flags().StringVar(&format, "format", "sett",
		"sett (lines of JSON), badger (a file for badger restore) or etcd (a snapshot of all data)")
	force := cmd.Flags().Bool("force", false, "replace FILE if it exists")
	prepare(cmd, func(args []string) error {
		switch {
		case format != "sett" && format != "badger" && format != "etcd":
			return usagef("bad value %q for --format: want sett, badger or etcd", format)
		case format == "etcd" && (prefix != "" || reading != kv.ReadOptions{Consistency: reading.Consistency}):
			return usagef("--format etcd exports all keys of the newest revision; " +
				"leave out --prefix and the flags that choose a revision or an age")
		case format == "etcd" && len(args) == 0:
			return usagef("--format etcd writes a binary file; name a FILE, or - for standard output")
		case format == "badger" && (len(args) == 0 || isOutput(args[0])) && isTerminal(a.out):
			return usagef("--format badger writes a binary file, which a terminal would corrupt; name a FILE or " +
				"redirect the output, and run docker, kubectl or ssh without -t")
		}
		return nil
	})
	conn := a.connectionFlags(cmd)
	run := func(ctx context.Context, cl *client.Client, args []string) error {
		var res client.BadgerExport
		export := func(w io.Writer) (err error) {
			bar, done := a.progress("export")
			w = io.MultiWriter(w, bar)
			switch format {
			case "etcd":
				res.Revision, res.Notes, err = exportForEtcd(ctx, cl, reading.Consistency, w)
			case "badger":
				res, err = cl.ExportBadger(ctx, w, prefix, reading)
			default:
				buf := bufio.NewWriterSize(w, 256<<10)
				res.ExportResult, err = cl.Export(ctx, buf, prefix, reading)
				if err == nil {
					err = buf.Flush()
				}
			}
			done()
			for _, note := range res.Notes { // they say how the file differs from the cluster
				a.tell("%s", note)
			}
			if err == nil && res.Count == 0 && prefix != "" {
				err = kv.Errorf(kv.CodeNotFound, "no key has the prefix %q", prefix)
			}
			return err
		}
		if len(args) == 0 || isOutput(args[0]) {
			return export(a.out)
		}
		if err := local(args[0]); err != nil {
			return err
		}
		if _, err := input.Path(args[0]); err != nil {
			return usagef("bad value %q for FILE: %w", args[0], err)
		}
		old := input.Stat(args[0])
		empty := old != nil && old.Mode().IsRegular() && old.Size() == 0 // as mktemp leaves it
		path, err := rolling.CheckFile(args[0], *force || empty)
		if err != nil {
			return err
		}
		if err := rolling.WriteWhole(path, export); err != nil {
			return err
		}
		if format == "etcd" {
			return conn.printResult(revisionOutput{uint64(res.Revision)}, res.Revision, fmt.Sprintf("exported revision %d for etcd", res.Revision))
		}
		return conn.printResult(countOutput{res.Count, uint64(res.Revision)}, res.Count, fmt.Sprintf("exported %d keys of revision %d", res.Count, res.Revision))
	}
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		return conn.save(func(ctx context.Context, cl *client.Client) error { return run(ctx, cl, args) })
	}
	return cmd
}

// exportForEtcd writes a snapshot in etcd's format.
func exportForEtcd(
	ctx context.Context, cl *client.Client, level kv.Consistency, w io.Writer,
) (_ kv.Revision, notes []string, _ error) {
	snap, err := cl.EtcdSnapshotAt(ctx, level)
	if err != nil {
		return 0, nil, err
	}
	defer snap.File.Close()
	defer context.AfterFunc(ctx, func() { _ = snap.File.Close() })() // this ends the reading
	notes = snap.Notes
	if level == kv.Stale {
		const unasked = "no quorum was asked, so other nodes may have writes after revision "
		notes = append(notes, fmt.Sprint(unasked, snap.Revision))
	}
	_, err = io.Copy(w, snap.File)
	return snap.Revision, notes, cmp.Or(ctx.Err(), err)
}
