package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/backup/diff"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/cli/backups"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func (a *app) snapshotRestoreCommand() *cobra.Command {
	var dryRun bool
	var options client.RestoreOptions
	var prefix string
	cmd := &cobra.Command{
		Use:   "restore FILE [INCREMENT...] [--dry-run] [--prefix PREFIX]",
		Short: "Replace the data of a running cluster by a backup",
		Long: `Replace all data of a running cluster by a full backup and those that continue it. All
nodes switch at the same moment. Until then the old data is served, and it stays if the
restore fails. A FILE may be an address s3://BUCKET/KEY, or - for standard input.

With --prefix only keys with that prefix change: keys that differ from the backup are
put or deleted in ordinary transactions, and the history of all keys is kept.

With --keep-revisions the keys keep their revisions, leases can be renewed, and the cluster
continues at the backup's revision. That must be above the cluster's own, so use a new
cluster. Use it only for a backup that was saved after the last write.

With --dry-run nothing changes. The command reads the live data and prints how many keys
would be added, changed and deleted.`,
		Args: cobra.MinimumNArgs(1),
	}
	conn := a.connectionFlags(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only print what would change")
	cmd.Flags().Var((*nonEmpty)(&prefix), "prefix", "restore only the keys with this prefix")
	cmd.Flags().BoolVar(&options.KeepRevisions, "keep-revisions", false, "keep revisions and renewable leases, to move the data to a new cluster")
	secrets := addSecretFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if options.KeepRevisions && prefix != "" {
			return usagef("--keep-revisions replaces all data, so it can't be combined with --prefix")
		}
		chain, err := secrets.chain(args)
		if err != nil {
			return err
		}
		if prefix != "" && !dryRun {
			remove, err := chain.Spool(cmd.Context(), "--prefix")
			defer remove()
			if err != nil {
				return err
			}
		}
		r := restore{conn: conn, chain: chain, keys: kv.PrefixRange(prefix)}
		return conn.stream(func(ctx context.Context, cl *client.Client) error {
			if dryRun || prefix != "" {
				return r.differences(ctx, cl, dryRun)
			}
			return r.all(ctx, cl, options)
		})
	}
	return cmd
}

// restore is a restore of the keys in a range from a chain of files.
type restore struct {
	conn  *connection
	chain *backups.Chain
	keys  kv.Range
}

// all replaces all data of the cluster.
func (r *restore) all(ctx context.Context, cl *client.Client, o client.RestoreOptions) error {
	bar, done := r.conn.app.progress("restore", -1)
	defer done()
	res, err := r.chain.Restore(ctx, cl, o, bar)
	if err != nil {
		return err
	}
	done()
	line := fmt.Sprintf("restored %d keys at revision %d", res.Keys, res.Revision)
	if res.Repeated {
		line = fmt.Sprintf("nothing to do: these %d keys were restored at revision %d, and nothing was written since", res.Keys, res.Revision)
	}
	return r.conn.printResult(wire.NewRestored(res), res.Revision, line)
}

// changeCounts counts the keys that a restore changes.
type changeCounts struct {
	Added   uint64 `json:"added"`
	Changed uint64 `json:"changed"`
	Deleted uint64 `json:"deleted"`
}

func (c *changeCounts) count(k diff.Kind) {
	switch k {
	case diff.Added:
		c.Added++
	case diff.Changed:
		c.Changed++
	case diff.Deleted:
		c.Deleted++
	}
}

// differences compares the backup with the live data, prints the differences, and undoes them unless dryRun is set.
func (r *restore) differences(ctx context.Context, cl *client.Client, dryRun bool) error {
	var total changeCounts
	byPrefix := map[string]*changeCounts{}
	count := func(key string, kind diff.Kind) {
		total.count(kind)
		group(byPrefix, key).count(kind)
	}
	err := r.chain.RestoreRange(ctx, cl, backups.RangeOptions{Keys: r.keys, DryRun: dryRun, Found: count})
	if err != nil {
		return err
	}
	return r.print(total, byPrefix, dryRun)
}

func (r *restore) print(total changeCounts, byPrefix map[string]*changeCounts, dryRun bool) error {
	verb := "restored"
	if dryRun {
		verb = "would restore"
	}
	if r.conn.output != outputDefault && r.conn.output != outputTable {
		return r.conn.printResult(struct {
			changeCounts
			Prefixes map[string]*changeCounts `json:"prefixes"`
		}{total, byPrefix}, total.Added+total.Changed+total.Deleted, "")
	}
	table := [][]string{{"PREFIX", "ADDED", "CHANGED", "DELETED"}}
	row := func(name string, c *changeCounts) {
		table = append(table, []string{name, fmt.Sprint(c.Added), fmt.Sprint(c.Changed), fmt.Sprint(c.Deleted)})
	}
	for _, name := range slices.Sorted(maps.Keys(byPrefix)) {
		row(groupName(name), byPrefix[name])
	}
	row("all", &total)
	if err := r.conn.printTable(nil, table); err != nil {
		return err
	}
	return r.conn.app.printf("%s %d keys\n", verb, total.Added+total.Changed+total.Deleted)
}

// otherPrefixes stands for the prefixes beyond maxPrefixes. No other name lacks a slash at its end.
const otherPrefixes = "others"

// group returns the counts of the key's prefix, which ends with its first slash. The name of a key without a slash is "".
func group[T any](groups map[string]*T, key string) *T {
	name := key[:strings.IndexByte(key, '/')+1]
	if groups[name] == nil && len(groups) >= maxPrefixes {
		name = otherPrefixes
	}
	groups[name] = cmp.Or(groups[name], new(T))
	return groups[name]
}

// groupName returns the name of a group for a table.
func groupName(name string) string {
	switch name {
	case "":
		return "(no prefix)"
	case otherPrefixes:
		return "(others)"
	}
	return fmt.Sprintf("%q", name)
}
