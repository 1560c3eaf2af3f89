package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// previewKeys is the number of changing keys that an undo names before it asks. It names all keys that it skips.
const previewKeys = 20

func (a *app) undoCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "undo REV | FIRST..LAST | --since TIME",
		Short: "Take changes back: deleted keys return, and changed ones get their earlier values",
		Long: `Take back one revision, several, or all changes since a time. The command shows the keys
first, and asks unless --yes is given. --dry-run lists all keys, and changes nothing.

The undo changes nothing, and exits with 4, if it would skip a key or if a filter selects
only a part of a revision. --partial allows both. It skips a key that was changed again
since, unless --overwrite is given. It also skips keys whose lease or TTL has ended, and the
claims of locks. The exit code is 3 if no change matches.

To go several steps back, undo one revision after the other, the newest first.

An undo is an ordinary write, so it can be undone too. Up to 33333 keys and 32 MiB are one
revision. If a bigger one is interrupted, run it again with the same revisions: it continues.

  sett undo 8412
  sett undo --prefix shop/ --author deploy-ci --since 10m`,
		Args: cobra.MaximumNArgs(1),
	}
	conn := a.connectionFlags(cmd)
	var q kv.Undo
	a.selectionFlags(cmd, &q.Selection)
	cmd.Flags().BoolVar(&q.Overwrite, "overwrite", false, "also discard later changes of the same keys")
	cmd.Flags().BoolVar(&q.Partial, "partial", false, "allow skipping keys, and taking back a part of a revision")
	strict := cmd.Flags().Bool("strict", false, "the default")
	_ = cmd.Flags().MarkHidden("strict") // the flag exists
	cmd.Flags().BoolVar(&q.DryRun, "dry-run", false, "list the keys, and change nothing")
	yes := cmd.Flags().BoolP("yes", "y", false, "don't ask")
	cmd.RunE = func(*cobra.Command, []string) error {
		switch {
		case q.From == 0 && q.Since.IsZero():
			return usagef("undo takes a revision or --since; sett changes lists the revisions")
		case *strict && q.Partial:
			return usagef("--strict can't be combined with --partial")
		case q.DryRun:
			_, err := conn.undo(q, math.MaxUint64, nil)
			return err
		case *yes:
			_, err := conn.undo(q, 0, nil)
			return err
		}
		return conn.undoIfConfirmed(q)
	}
	return cmd
}

// undoIfConfirmed shows the keys, asks, and then takes back exactly the revisions that it has shown.
func (c *connection) undoIfConfirmed(q kv.Undo) error {
	q.DryRun = true
	preview, err := c.undo(q, previewKeys, nil)
	if err != nil || preview.Changed() == 0 {
		return err
	}
	err = c.app.confirm()
	if err != nil {
		return err
	}
	q.DryRun, q.From, q.To, q.Since, q.Until = false, preview.From, preview.To, time.Time{}, time.Time{}
	_, err = c.undo(q, 0, &preview)
	return err
}

// undo runs q and prints its result. It names the keys that are skipped, and at most shown of the others. preview may be nil.
func (c *connection) undo(q kv.Undo, shown uint64, preview *kv.UndoResult) (res kv.UndoResult, err error) {
	total := int64(-1)
	if preview != nil {
		total = int64(preview.Changed() + preview.Skipped)
	}
	bar := c.app.progressBar("keys", total, false)
	var changing uint64
	var unprinted error
	each := func(k kv.UndoKey) {
		if k.Action != kv.UndoSkip {
			changing++
		}
		if k.Action == kv.UndoSkip || changing <= shown || c.output == outputJSON {
			_ = bar.Clear() // an error of the bar affects only the display
			raw := fmt.Sprintf("%s\t%s", k.Action, c.app.listed(k.Key))
			unprinted = cmp.Or(unprinted, c.printResult(wire.NewUndoKey(k), raw, describeUndoKey(k)))
		}
		_ = bar.Add(1)
	}
	err = c.stream(func(ctx context.Context, cl *client.Client) (err error) {
		res, err = cl.Undo(ctx, q, each)
		return err
	})
	_ = bar.Finish()
	if errors.Is(err, kv.ErrPreconditionFailed) { // it is not about the revision of one key
		e := kv.AsError(err)
		return res, errNotWhole(strings.TrimSuffix(e.Msg, "; "+e.HintText))
	}
	if err := cmp.Or(err, unprinted); err != nil {
		return res, err
	}
	return res, c.printUndone(&q, &res, changing-min(changing, shown))
}

// printUndone prints the result of an undo. unnamed is the number of changing keys that were not printed.
func (c *connection) printUndone(q *kv.Undo, res *kv.UndoResult, unnamed uint64) (err error) {
	text := describeUndo(res, q.DryRun)
	if q.DryRun && unnamed > 0 {
		text = fmt.Sprintf("and %d more; --dry-run lists all\n%s", unnamed, text)
	}
	if q.DryRun && res.Torn != 0 {
		text += fmt.Sprintf(" A part of revision %d would stay.", res.Torn)
	}
	if len(res.Revisions) > 0 {
		text += " " + undoHint(res.Revisions...)
	}
	if c.output != outputRaw {
		err = c.printDone(wire.EndUndo(*res), "%s", text)
	}
	switch {
	case err != nil:
		return err
	case !q.Partial && res.Skipped > 0:
		return errNotWhole("nothing was changed, because the undo would skip " + cli.Counted(res.Skipped, "key"))
	case !q.Partial && res.Torn != 0:
		return errNotWhole(fmt.Sprint("nothing was changed, because the undo would take back only a part of revision ",
			res.Torn))
	case res.Changed() == 0 && res.Skipped > 0:
		return &codedError{exitPrecondition, errReported}
	}
	return nil
}

// errNotWhole returns the error of an undo that would leave a part of its changes in effect.
func errNotWhole(cause string) error {
	return &codedError{exitPrecondition, errors.New(cause + "; give --partial if you want that")}
}

// undoHint names the command that takes ascending revisions back, and none of the writes between them.
func undoHint(revs ...kv.Revision) string {
	var runs []string
	for last := len(revs) - 1; last >= 0; last-- {
		run, end := fmt.Sprint(revs[last]), last
		for last > 0 && revs[last-1]+1 == revs[last] {
			last--
		}
		if last < end {
			run = fmt.Sprint(revs[last], "..", run)
		}
		runs = append(runs, run)
	}
	if len(runs) == 1 {
		return "To take this back: sett undo " + runs[0]
	}
	return "To take this back: for r in " + strings.Join(runs, " ") + "; do sett undo --yes $r; done"
}

var skipReasons = map[kv.SkipReason]string{
	kv.SkipChanged:      "changed again since; --overwrite discards that",
	kv.SkipLeaseEnded:   "its lease has ended",
	kv.SkipExpired:      "its TTL has run out",
	kv.SkipForeignLease: "its lease belongs to another token; an administrator can undo it",
	kv.SkipTooLarge:     "larger than the cluster's settings allow",
	kv.SkipClaim:        "the claim of a lock",
}

func describeUndoKey(k kv.UndoKey) string {
	text := fmt.Sprintf("%-6s  %s", k.Action, shownName(k.Key))
	if k.Reason != "" {
		text += "  (" + cmp.Or(skipReasons[k.Reason], string(k.Reason)) + ")"
	}
	return text
}

func describeUndo(r *kv.UndoResult, dryRun bool) string {
	verbs := []string{"returned", "reverted", "removed", "skipped"}
	if dryRun {
		verbs = []string{"would return", "would be reverted", "would be removed", "would be skipped"}
	}
	var parts []string
	for i, n := range []uint64{r.Returned, r.Reverted, r.Removed, r.Skipped} {
		if n > 0 {
			parts = append(parts, cli.Counted(n, "key")+" "+verbs[i])
		}
	}
	if len(parts) == 0 {
		return "Nothing to undo: the keys are as they were before."
	}
	return strings.Join(parts, ", ") + "."
}
