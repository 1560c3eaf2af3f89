package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

// selectionFlags adds the flags that select changes. They and the command's argument, REV or FIRST..LAST, set q before cmd runs.
func (a *app) selectionFlags(cmd *cobra.Command, q *kv.Selection) {
	fs := cmd.Flags()
	a.spanFlags(cmd, q)
	fs.StringArrayVar(&q.Prefixes, "prefix", nil, "only keys with this prefix; repeat it for several")
	fs.StringArrayVar(&q.Patterns, "match", nil, matchUsage)
	fs.Var((*nonEmpty)(&q.Author), "author", "only changes by this token, user or address")
	prepare(cmd, func([]string) error { return checkPrefixes(cmd, q.Prefixes) })
	prepare(cmd, func(args []string) error { return a.completeSelection(q, args) })
}

// completeSelection adds the revisions in args to a selection that has its flags, and checks it.
func (a *app) completeSelection(q *kv.Selection, args []string) (err error) {
	if !q.Until.IsZero() && q.Until.Nanosecond() == 0 { // the table shows whole seconds
		q.Until = q.Until.Add(time.Second - time.Millisecond)
	}
	if len(args) > 0 {
		q.From, q.To, err = parseRevisions(args[0])
	}
	return cmp.Or(err, q.Check())
}

// parseRevisions parses REV or FIRST..LAST.
func parseRevisions(text string) (kv.Revision, kv.Revision, error) {
	first, last, isRange := strings.Cut(text, "..")
	if !isRange {
		last = first
	}
	from, badFrom := input.Revision(first)
	to, badTo := input.Revision(last)
	if badFrom != nil || badTo != nil || min(from, to) == 0 {
		return 0, 0, usagef("bad value %q for REV: want a revision, such as 12, or several, such as 12..15; "+
			"give keys with --prefix, and a time with --since", text)
	}
	return kv.Revision(from), kv.Revision(to), nil
}

// defaultChanges is the number of revisions that sett changes lists if nothing else bounds them.
const defaultChanges = 50

func (a *app) changesCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "changes [TARGET] [REV | FIRST..LAST]",
		Short: "List who changed which keys and when, the newest first",
		Long: `List the revisions that the cluster still keeps, with their times and authors. It lists
the last 50, unless REV, --since or --limit is given. It shows only keys that the token may read,
and authors only with the permission audit. --output json prints a line for each revision.
The exit code is 3 if no change matches REV, --prefix, --match or --author.

A TARGET is the backup-target of a cluster: a directory or s3://BUCKET/PREFIX. The command then
lists the changes that are saved there, and needs no cluster. It exits with 1 if the list spans a gap.

  sett changes --prefix shop/ --since 1h
  sett changes --kind delete --author deploy-ci --keys
  sett changes 8412 --keys
  sett changes s3://backups/sett --since 7d --kind delete`,
		Args: cobra.MaximumNArgs(2),
	}
	q := kv.ChangesQuery{Keys: 1}
	a.selectionFlags(cmd, &q.Selection)
	saved := a.savedChangesFlags(cmd, &q.Selection)
	limitFlag(cmd, &q.Limit, "list at most this many revisions")
	kinds := cmd.Flags().StringSlice("kind", nil, "only changes of these kinds: create, update, delete, expire")
	keys := cmd.Flags().Bool("keys", false, "name the keys of each revision, up to 10000")
	conn := a.connectionFlags(cmd)
	cmd.RunE = func(*cobra.Command, []string) error {
		if len(*kinds) == 0 && cmd.Flags().Changed("kind") {
			return usagef("--kind is empty; give it a value, or leave the flag out")
		}
		for _, k := range *kinds {
			q.Kinds = append(q.Kinds, kv.ChangeKind(k))
		}
		if *keys {
			q.Keys = kv.MaxRangeLimit
		}
		if q.From == 0 && q.Since.IsZero() {
			q.Limit = cmp.Or(q.Limit, defaultChanges)
		}
		if saved.address != "" {
			return saved.list(conn, q)
		}
		return conn.stream(func(ctx context.Context, cl *client.Client) error { return conn.changes(ctx, cl, q) })
	}
	return cmd
}

// changes prints the pages of q. q.Limit bounds all pages together; 0 means no limit.
func (c *connection) changes(ctx context.Context, cl *client.Client, q kv.ChangesQuery) error {
	for listed, limit := 0, cmp.Or(q.Limit, math.MaxInt); ; {
		q.Limit = min(limit-listed, kv.MaxRangeLimit)
		page, err := cl.Changes(ctx, q)
		if err == nil {
			err = c.printSummaries(page.Revisions, listed == 0, q.Keys > 1)
		}
		if listed += len(page.Revisions); err != nil || listed == limit {
			return err
		}
		if q.To, q.Until = page.Next, (time.Time{}); page.Next != 0 {
			continue
		}
		if page.OldestRevision > 1 && q.From <= page.OldestRevision && !q.Since.After(page.OldestTime) {
			fmt.Fprintln(c.app.err, "sett: "+historyReach(page.OldestRevision, page.OldestTime))
		}
		if listed == 0 {
			return c.app.noChange(q.Selection)
		}
		return nil
	}
}

// noChange ends an empty list of changes. That is an error if q names keys, an author or revisions, which may be
// mistyped. A quiet time is none.
func (a *app) noChange(q kv.Selection) error {
	if len(q.Prefixes)+len(q.Patterns) > 0 || q.Author != "" || q.From != 0 {
		return kv.Errorf(kv.CodeNotFound, "no change matches")
	}
	a.tell("no change matches")
	return nil
}

// historyReach says how far back the history goes.
func historyReach(oldest kv.Revision, at time.Time) string {
	switch {
	case oldest <= 1:
		return "the history has all changes"
	case at.IsZero():
		return fmt.Sprintf("the history has the changes after revision %d", oldest)
	}
	ago := kv.FormatDuration(max(0, time.Since(at).Round(time.Second)))
	return fmt.Sprintf("the history has the changes after revision %d of %s, %s ago", oldest,
		input.FormatTime(at.Local()), ago)
}

// printSummaries prints a page of changes, with a header if it has the first ones.
func (c *connection) printSummaries(list []kv.RevisionSummary, first, keys bool) error {
	var text []byte
	row := func(cells ...string) {
		if c.output == outputRaw {
			text = append(text, strings.Join(cells, "\t")+"\n"...)
		} else {
			text = appendFixedRow(text, []int{10, 20, 24}, cells)
		}
	}
	for i, r := range list {
		if c.output == outputJSON {
			if err := c.printJSON(wire.NewRevisionSummary(r)); err != nil {
				return err
			}
			continue
		}
		if i == 0 && first && c.output != outputRaw {
			row("REVISION", "TIME", "BY", "CHANGE")
		}
		row(fmt.Sprint(r.Revision), shownTime(&r.Attribution), shownAuthor(&r.Attribution), describeRevision(&r))
		if !keys || r.Count() == 1 {
			continue
		}
		for _, k := range r.Keys {
			text = fmt.Appendf(text, "  %s  %s\n", k.Kind, shownName(k.Key))
		}
		if more := r.Count() - uint64(len(r.Keys)); more > 0 {
			text = fmt.Appendf(text, "  and %d more\n", more)
		}
	}
	return c.app.write(text)
}

// describeRevision says in a few words what a revision did.
func describeRevision(r *kv.RevisionSummary) string {
	if r.Cause == kv.CauseRestore {
		return "replaced all data by a backup"
	}
	if r.Count() == 1 && len(r.Keys) == 1 {
		return string(r.Keys[0].Kind) + "d " + shownName(r.Keys[0].Key)
	}
	var parts []string
	for i, n := range []uint64{r.Created, r.Updated, r.Deleted, r.Expired} {
		if n > 0 {
			parts = append(parts, []string{"created ", "updated ", "deleted ", "expired "}[i]+cli.Counted(n, "key"))
		}
	}
	if r.Prefix == "" {
		return strings.Join(parts, ", ")
	}
	return strings.Join(parts, ", ") + " in " + shownName(r.Prefix)
}
