package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/settkv/sett/backup/diff"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/advice"
	"github.com/settkv/sett/internal/cli/backups"
	badgerimport "github.com/settkv/sett/internal/transfer/badger"
	"github.com/settkv/sett/kv"
)

// canAsk reports whether a user sees a question, and can answer it.
func (a *app) canAsk() bool { return isTerminal(a.in) && isTerminal(a.err) }

// confirm asks whether to go on, and returns an error unless the answer is yes.
func (a *app) confirm() error {
	fmt.Fprint(a.err, "Go on? [y/N] ")
	line, err := bufio.NewReader(a.in).ReadString('\n')
	if !isTerminal(a.in) || err != nil { // no typed line end is on the screen
		fmt.Fprintln(a.err)
	}
	if answer := input.Word(line); answer != "y" && answer != "yes" {
		return errors.New("nothing was changed; answer y, or give --yes")
	}
	return nil
}

// confirmRestore shows on standard error where the chain is from and what it would change, and asks.
func (c *connection) confirmRestore(chain *backups.Chain, part partialRestore) error {
	err := c.stream(func(ctx context.Context, cl *client.Client) error {
		info, err := cl.Cluster(ctx)
		if err != nil {
			return err
		}
		changes, err := c.previewRestore(ctx, cl, chain, part)
		if backups.IsUnreadable(err) || ctx.Err() != nil {
			return cmp.Or(err, ctx.Err())
		}
		if err != nil { // the restore itself may need neither TMPDIR nor the permission to read
			changes = "Any key may be changed or deleted. The comparison failed: " + advice.Line(err)
		}
		fmt.Fprintf(c.app.err, "The running cluster is %s (%s) at %s.\n%s\n%s\n", input.Printable(info.ID),
			shownName(info.Name), strings.Join(cl.Endpoints(), ","), describeOrigin(chain, info.ID), changes)
		return nil
	})
	if err != nil {
		return err
	}
	return c.app.confirm() // outside of stream, Ctrl-C ends the command
}

// describeOrigin names the cluster and the time of a chain that was read.
func describeOrigin(chain *backups.Chain, running string) string {
	h := chain.Header
	if h.ClusterID == badgerimport.Origin {
		return "The backup is in Badger's format, which tells neither its origin nor its time."
	}
	if chain.Plan != nil {
		h.Revision, h.CreatedAt = chain.Plan.End.Revision, chain.Plan.ShownEnd().Time
	}
	origin := "this cluster"
	if h.ClusterID != running {
		origin = "another cluster, " + input.Printable(h.ClusterID)
	}
	at := input.FormatTime(h.CreatedAt.Local())
	return fmt.Sprintf("The backup is from %s: revision %d of %s.", origin, h.Revision, at)
}

// previewRestore returns lines that count the keys which a restore would change, and name the first ones.
func (c *connection) previewRestore(
	ctx context.Context, cl *client.Client, chain *backups.Chain, part partialRestore,
) (string, error) {
	bar, done := c.app.progress("compare", -1)
	defer done()
	var text strings.Builder
	var total changeCounts
	found := 0
	live, err := chain.RestoreRange(ctx, cl, backups.RangeOptions{
		Keys: kv.PrefixRange(part.prefix), DryRun: true, MissingOnly: part.missingOnly, Progress: bar,
		Found: func(key string, kind diff.Kind) {
			total.count(kind)
			found++
			if found <= previewKeys {
				fmt.Fprintf(&text, "%-6s  %s\n", restoreActions[kind], shownName(key))
			}
		},
	})
	if found > previewKeys {
		fmt.Fprintf(&text, "and %d more; --dry-run --list names all\n", found-previewKeys)
	}
	fmt.Fprintf(&text, "The restore would add %d, change %d and delete %d keys, of %d that were compared.",
		total.Added, total.Changed, total.Deleted, live+total.Added)
	if part.prefix == "" && !part.missingOnly {
		text.WriteString(" It replaces all data, and ends all leases and watches.")
	}
	return text.String(), err
}
