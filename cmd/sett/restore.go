package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/backup/diff"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/cli/backups"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func (a *app) snapshotRestoreCommand() *cobra.Command {
	var part partialRestore
	var options client.RestoreOptions
	cmd := &cobra.Command{
		Use:   "restore {FILE [INCREMENT...] | TARGET [--at TIME]} [--dry-run] [--prefix PREFIX]",
		Short: "Replace the data of a running cluster by a backup",
		Long: `Replace all data of a running cluster by a full backup and those that continue it. All
nodes switch at the same moment. Until then the old data is served, and it stays if the
restore fails. A FILE may be an address s3://BUCKET/KEY, or - for standard input.

` + targetHelp + `
A moment that the target hasn't reached is an error if the cluster has later changes.

On a terminal the command shows what would change, and asks unless --yes is given.
sett undo takes a restore back. The replaced data stays on disk until the undo window ends.
After another restore it stays only if it fits into undo-window-bytes and the free space.

With --prefix only keys with that prefix change: keys that differ from the backup are
put or deleted in ordinary transactions, and the history of all keys is kept. With
--missing-only absent keys are added in that way, and no other key changes.

With --keep-revisions the keys keep their revisions, leases can be renewed, and the cluster
continues at the backup's revision. That must be above the cluster's own, so use a new
cluster. Use it only for a backup that was saved after the last write.

With --dry-run nothing changes. The command reads the live data and prints how many keys
would be added, changed and deleted. For a TARGET, or with --list, it names them too.

` + badgerRestoreHelp + `

` + setupHelp,
		Args: cobra.MinimumNArgs(1),
	}
	conn := a.connectionFlags(cmd)
	cmd.Flags().BoolVar(&part.dryRun, "dry-run", false, "only print what would change")
	cmd.Flags().Var(lastOnly{(*nonEmpty)(&part.prefix), a}, "prefix", "restore only the keys with this prefix")
	cmd.Flags().BoolVar(&options.KeepRevisions, "keep-revisions", false, "keep revisions and renewable leases, to move the data to a new cluster")
	cmd.Flags().BoolVar(&part.missingOnly, "missing-only", false, "restore only the keys that are absent")
	cmd.Flags().BoolVar(&part.list, "list", false, "with --dry-run: name each key that would change")
	yes := cmd.Flags().BoolP("yes", "y", false, "don't show the changes and ask on a terminal")
	source := a.addSourceFlags(cmd)
	setup := &setupRestore{conn: conn}
	setup.add(cmd)
	badger := addBadgerFlags(cmd, conn)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		partial := part.prefix != "" || part.missingOnly
		if part.list && !part.dryRun {
			return usagef("--list needs --dry-run")
		}
		if options.KeepRevisions && partial {
			return usagef("--keep-revisions replaces all data, so it can't be combined with --prefix or --missing-only")
		}
		if err := setup.check(partial); err != nil {
			return err
		}
		source.rescue = setup.with
		chain, err := source.chainFor(conn, args)
		if err != nil {
			return err
		}
		release, err := badger.convert(chain, part.prefix, options)
		defer release()
		if err != nil {
			return err
		}
		if !cmd.Flags().Changed("list") { // scripts read the table of a dry run with files
			part.list = part.dryRun && (chain.Plan != nil || part.missingOnly) && (conn.output == outputDefault || conn.output == outputTable)
		}
		if partial && !part.dryRun {
			remove, err := chain.Spool(cmd.Context(), "a restore of some keys")
			defer remove()
			if err != nil {
				return err
			}
		}
		removeCopies, err := setup.prepare(chain, partial)
		defer removeCopies()
		if err != nil {
			return err
		}
		undoable := !part.dryRun && !partial && conn.announceUndo()
		if !part.dryRun && !*yes && a.canAsk() {
			remove, err := chain.Spool(cmd.Context(), "a restore without --yes")
			defer remove()
			if err == nil {
				err = conn.confirmRestore(chain, part)
			}
			if err != nil {
				return err
			}
		}
		return conn.stream(func(ctx context.Context, cl *client.Client) error {
			if part.dryRun {
				return conn.restorePrefix(ctx, cl, chain, part)
			}
			return setup.run(ctx, cl, func(cl *client.Client) error {
				if partial {
					return conn.restorePrefix(ctx, cl, chain, part)
				}
				return conn.restoreAll(ctx, cl, chain, options, undoable)
			})
		})
	}
	return cmd
}

// restoreAll replaces all data of the cluster.
func (c *connection) restoreAll(
	ctx context.Context, cl *client.Client, chain *backups.Chain, o client.RestoreOptions, undoable bool,
) error {
	bar, done := c.app.progress("restore", -1)
	defer done()
	chain.BeforeSwitch = c.withBeforeSwitch(chain.BeforeSwitch)
	res, err := chain.Restore(ctx, cl, o, bar)
	if err != nil {
		return err
	}
	done()
	line := fmt.Sprintf("restored %d keys at revision %d", res.Keys, res.Revision)
	if res.Repeated {
		line = fmt.Sprintf("nothing to do: these %d keys were restored at revision %d, and nothing was written since", res.Keys, res.Revision)
	}
	if undoable && !res.Repeated {
		defer fmt.Fprintln(c.app.err, "sett: "+undoHint(res.Revision))
	}
	return c.printResult(wire.NewRestored(res), res.Revision, line)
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

// lastOnly is a prefix that warns if it is repeated, because sett undo takes several.
type lastOnly struct {
	*nonEmpty
	app *app
}

func (f lastOnly) Set(prefix string) error {
	if was := f.String(); was != "" && was != prefix {
		f.app.warnOf("only the last --prefix counts; restore " + shownName(was) + " with another command")
	}
	return f.nonEmpty.Set(prefix)
}

// partialRestore has the flags of a restore that compares keys.
type partialRestore struct {
	prefix                    string
	dryRun, missingOnly, list bool
}

var restoreActions = map[diff.Kind]string{diff.Added: "add", diff.Changed: "change", diff.Deleted: "delete"}

// printDifference prints a line for a key that a restore would change.
func (c *connection) printDifference(key string, kind diff.Kind) error {
	if c.output != outputJSON {
		return c.app.printf("%-6s  %s\n", restoreActions[kind], shownName(key))
	}
	line := struct {
		Action string `json:"action"`
		Key    string `json:"key,omitzero"`
		Bytes  []byte `json:"key_base64,omitzero"`
	}{Action: restoreActions[kind], Key: key}
	if !utf8.ValidString(key) {
		line.Key, line.Bytes = "", []byte(key)
	}
	return c.printJSON(line)
}

// restorePrefix compares the chain with the live data, undoes the differences unless it is a dry run, and prints them.
func (c *connection) restorePrefix(ctx context.Context, cl *client.Client, chain *backups.Chain, part partialRestore) error {
	var total changeCounts
	byPrefix := map[string]*changeCounts{}
	bar, done := io.Discard, func() {}
	if !part.list {
		bar, done = c.app.progress("read", -1)
	}
	var unprinted error
	live, err := chain.RestoreRange(ctx, cl, backups.RangeOptions{
		Keys: kv.PrefixRange(part.prefix), DryRun: part.dryRun, MissingOnly: part.missingOnly, Progress: bar,
		Found: func(key string, kind diff.Kind) {
			total.count(kind)
			group(byPrefix, key).count(kind)
			if part.list && unprinted == nil {
				unprinted = c.printDifference(key, kind)
			}
		},
		Taken: func(key string) {
			total.Added--
			group(byPrefix, key).Added--
		},
	})
	if done(); err != nil || unprinted != nil {
		return cmp.Or(err, unprinted)
	}
	if live+total.Added == 0 {
		c.app.warnPrefix(part.prefix)
	}
	if c.output != outputDefault && c.output != outputTable {
		return c.printResult(struct {
			changeCounts
			Prefixes map[string]*changeCounts `json:"prefixes"`
		}{total, byPrefix}, total.Added+total.Changed+total.Deleted, "")
	}
	table := [][]string{{"PREFIX", "ADDED", "CHANGED", "DELETED"}}
	row := func(name string, n *changeCounts) {
		table = append(table, []string{name, fmt.Sprint(n.Added), fmt.Sprint(n.Changed), fmt.Sprint(n.Deleted)})
	}
	for _, name := range slices.Sorted(maps.Keys(byPrefix)) {
		row(groupName(name), byPrefix[name])
	}
	row("all", &total)
	if err := c.printTable(nil, table); err != nil {
		return err
	}
	if part.dryRun {
		return c.app.printf("would add %d, change %d and delete %d keys\n", total.Added, total.Changed, total.Deleted)
	}
	return c.app.printf("added %d, changed %d and deleted %d keys\n", total.Added, total.Changed, total.Deleted)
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
