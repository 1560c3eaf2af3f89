package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/restore"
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

// showPreview shows on standard error where the data is from and what it would change. It reports whether the user must
// be asked.
func (t *openTransfer) showPreview(ctx context.Context, p *restore.Plan) (ask bool, _ error) {
	c, changes, err := t.preview(ctx, p)
	switch {
	case restore.IsUnreadable(err) || errors.As(err, new(restore.RefusalError)) || ctx.Err() != nil:
		return false, cmp.Or(err, ctx.Err())
	case err != nil: // the transfer itself may need neither TMPDIR nor the permission to read
		changes = "Any key may be changed or deleted. The comparison failed: " + cli.Line(err)
	case p.Mode == restore.Merge && c.Changed+c.Deleted == 0:
		return false, nil
	}
	to := p.To.Cluster
	fmt.Fprintf(t.conn.app.err, "The running cluster is %s (%s) at %s.\n%s\n%s\n", input.Printable(to.ID),
		shownName(to.Name), strings.Join(t.client.Endpoints(), ","), describeOrigin(t.Source.Describe(), to.ID), changes)
	return true, nil
}

// describeOrigin names the cluster and the time of a source that was read.
func describeOrigin(from restore.Description, running string) string {
	h := from.Header
	switch {
	case from.Format == format.Etcd:
		return fmt.Sprintf("The data is from etcd: revision %d.", h.Revision)
	case from.Format != format.Sett:
		return fmt.Sprintf("The data is in %s's format, which tells neither its origin nor its time.", from.Format)
	case from.Unread:
		return "The origin of the backup was not read."
	}
	origin := "this cluster"
	if h.ClusterID != running {
		origin = "another cluster, " + input.Printable(h.ClusterID)
	}
	at := input.FormatTime(h.CreatedAt.Local())
	return fmt.Sprintf("The backup is from %s: revision %d of %s.", origin, h.Revision, at)
}

// preview returns lines that count the keys which the plan would change, and name the first ones.
func (t *openTransfer) preview(ctx context.Context, p *restore.Plan) (restore.Changes, string, error) {
	var text strings.Builder
	found := 0
	c, err := t.Preview(ctx, p, func(key string, action restore.Action) {
		found++
		if found <= previewKeys {
			fmt.Fprintf(&text, "%-6s  %s\n", action, shownName(key))
		}
	})
	if found > previewKeys {
		fmt.Fprintf(&text, "and %d more; --dry-run --list names all\n", found-previewKeys)
	}
	fmt.Fprintf(&text, "The %s would add %d, change %d and delete %d keys, of %d that were compared.",
		strings.TrimPrefix(t.conn.cmd.Name(), "rolling-"), c.Added, c.Changed, c.Deleted, c.Compared)
	if p.Switches() {
		text.WriteString(" It replaces all data, and ends all leases and watches.")
	}
	return c, text.String(), err
}
