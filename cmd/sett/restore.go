package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/backup/diff"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func (a *app) snapshotRestoreCommand() *cobra.Command {
	var secrets secretFlags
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
	secrets.add(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if options.KeepRevisions && prefix != "" {
			return usagef("--keep-revisions replaces all data, so it can't be combined with --prefix")
		}
		chain, err := secrets.chain(args)
		if err != nil {
			return err
		}
		if prefix != "" && !dryRun {
			remove, err := chain.spool(cmd.Context())
			defer remove()
			if err != nil {
				return err
			}
		}
		r := restore{conn: conn, chain: chain, keys: kv.PrefixRange(prefix)}
		return conn.stream(cmd, func(ctx context.Context, cl *client.Client) error {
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
	chain *backupChain
	keys  kv.Range
}

// verdictWait bounds the wait for the local check of the bytes that a node has rejected. The check may be blocked on a pipe.
const verdictWait = 5 * time.Second

// all replaces all data of the cluster. It verifies the files while it sends them, because a node does not know their names.
func (r *restore) all(ctx context.Context, cl *client.Client, o client.RestoreOptions) error {
	bar, done := r.conn.app.progress("restore", -1)
	defer done()
	reading, cancel := context.WithCancel(ctx)
	defer cancel()
	body, send := io.Pipe()
	checked := make(chan error, 1)
	go func() {
		err := r.chain.read(reading, true, io.MultiWriter(send, bar), func(b *backup.Reader) error {
			_, err := readBackup(b, nil)
			return err
		})
		checked <- err
		_ = send.CloseWithError(err)
	}()
	// The request starts with the first byte. A wrong secret then does not occupy the cluster's only restore.
	buffered := bufio.NewReaderSize(body, 64<<10)
	defer context.AfterFunc(reading, func() { _ = send.CloseWithError(reading.Err()) })()
	if _, err := buffered.Peek(1); err != nil {
		return err
	}
	res, err := cl.RestoreWith(ctx, buffered, o)
	_ = body.Close()
	if errors.Is(err, kv.ErrInvalidArgument) {
		select {
		case local := <-checked:
			if errors.As(local, new(*fileError)) {
				err = fmt.Errorf("nothing was restored, because the backup cannot be read: %w", local)
			}
		case <-time.After(verdictWait):
		}
	}
	if err != nil {
		return badBackup(err)
	}
	done()
	line := fmt.Sprintf("restored %d keys at revision %d", res.Keys, res.Revision)
	if res.Repeated {
		line = fmt.Sprintf("nothing to do: these %d keys were restored at revision %d, and nothing was written since", res.Keys, res.Revision)
	}
	return r.conn.printResult(wire.NewRestored(res), res.Revision, line)
}

// restoreWith calls use with the content of the chain, which must begin with a full backup.
func (c *backupChain) restoreWith(ctx context.Context, use func(kv.BackupFiles) error) error {
	return badBackup(c.read(ctx, true, io.Discard, func(b *backup.Reader) error { return use(b) }))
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
	var index *diff.Index
	if err := r.chain.restoreWith(ctx, func(b kv.BackupFiles) (err error) {
		index, err = diff.Open(b, r.keys, time.Now())
		return err
	}); err != nil {
		return err
	}
	defer index.Close()
	s, err := cl.Scan(ctx, r.keys, client.ScanOptions{})
	if err != nil {
		return err
	}
	defer s.Close()
	var total changeCounts
	byPrefix := map[string]*changeCounts{}
	err = index.Compare(func() (*kv.Item, error) {
		if !s.Next(ctx) {
			return nil, s.Err()
		}
		it := s.Item()
		return &it, nil
	}, func(key string, kind diff.Kind) {
		total.count(kind)
		group(byPrefix, key).count(kind)
	})
	if err != nil {
		return err
	}
	if !dryRun {
		if err := r.chain.restoreWith(ctx, func(b kv.BackupFiles) error { return load(ctx, cl, index, b) }); err != nil {
			if errors.As(err, new(*fileError)) {
				return fmt.Errorf("%w; some keys may be restored already, so run the command again", err)
			}
			return err
		}
	}
	return r.print(total, byPrefix, dryRun)
}

// load applies the changes that make the live data equal to the backup.
func load(ctx context.Context, cl *client.Client, index *diff.Index, b kv.Backup) error {
	_, err := cl.LoadChanges(ctx, func(yield func(client.Change, error) bool) {
		for c, err := range index.Changes(ctx, b) {
			if !yield(client.Change{Item: c.Item, Delete: c.Delete}, err) {
				return
			}
		}
	})
	return err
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
	if err := printTable(r.conn.app.out, r.conn.output, table); err != nil {
		return err
	}
	_, err := fmt.Fprintf(r.conn.app.out, "%s %d keys\n", verb, total.Added+total.Changed+total.Deleted)
	return err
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
