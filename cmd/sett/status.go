package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/cli/advice"
	"github.com/settkv/sett/internal/cli/survey"
	"github.com/settkv/sett/internal/transfer/sett/archive"
	"github.com/settkv/sett/kv"
)

func (a *app) statusCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show each node's role, term, lag, disk use and health",
		Long: `Show the status of every endpoint and of every other member. One endpoint is enough: its
node collects the status of the others. Below the table is the reason why a node is not
ready, and what to do. Standard error says how many more voters may fail, and which to
remove if they are gone for good. Once history is compacted, it says how far back an undo
reaches. With a backup-target, it says up to which time that can restore the cluster.
The exit code is 1 for a standby that needs attention, and for a fenced source.

On a terminal the table has the columns that fit into 100 characters. In a pipe, and with
--output wide, it has all.`,
		Args: cobra.NoArgs,
	}
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
		surveyor := conn.surveyor(cl)
		s, err := surveyor.Survey(ctx)
		if err != nil {
			return err
		}
		nodes := surveyor.Nodes(ctx, s, false)
		backups, unsaved := survey.Backups(nodes, s.Best.Health)
		warnings := slices.Concat(s.Conflicts(), survey.Divergences(nodes), unsaved)
		reasons := conn.output != outputJSON && conn.output != outputRaw
		if reasons { // the reasons below the table need no repetition
			warnings = slices.DeleteFunc(warnings, func(w string) bool {
				return slices.ContainsFunc(nodes, func(n survey.Node) bool { return n.Reason == w })
			})
		}
		defer conn.warn(warnings)
		if err := conn.printTable(nodes, survey.Table(nodes, conn.width())); err != nil || !reasons {
			return cmp.Or(err, s.StandbyTrouble())
		}
		defer conn.printMargin(s.Margin())
		defer conn.printRestorable(backups, nodes)
		defer conn.printReach(nodes)
		return cmp.Or(conn.printReasons(nodes), s.StandbyTrouble())
	})
}

// printMargin says on standard error how many voters may fail, unless m is nil.
func (c *connection) printMargin(m *kv.Margin) {
	if m != nil {
		fmt.Fprintln(c.app.err, "sett: "+survey.Tolerance(*m))
		c.warn(survey.Remedies(*m))
	}
}

// printRestorable says on standard error how far the backup target reaches, if there is one.
func (c *connection) printRestorable(b kv.BackupState, nodes []survey.Node) {
	switch {
	case b.RestorableRevision != 0:
		fmt.Fprintf(c.app.err, "sett: restorable up to %s (revision %d)\n",
			b.RestorableTime.Local().Format(archive.TimeFormat), b.RestorableRevision)
	case b.Scheduled && slices.ContainsFunc(nodes, survey.Node.LeadsWithoutChecks):
		fmt.Fprintln(c.app.err, "sett: until all nodes are upgraded, sett snapshot list TARGET says what is restorable")
	case b.Scheduled:
		fmt.Fprintln(c.app.err, "sett: nothing is known to be restorable from the backup target")
	}
	if b.Notice != "" {
		fmt.Fprintln(c.app.err, c.fit("sett: in the last hour, "+advice.OneLine(b.Notice)))
	}
}

// printReach says how far back the history goes, unless it is complete. It writes to standard error, because scripts count the
// lines of the table.
func (c *connection) printReach(nodes []survey.Node) {
	var newest kv.Status
	for _, n := range nodes {
		if n.OldestRevision > newest.OldestRevision {
			newest = n.Status
		}
	}
	if newest.OldestRevision > 1 {
		fmt.Fprintln(c.app.err, c.fit("sett: "+historyReach(newest.OldestRevision, newest.OldestTime)))
	}
	if kept := newest.Disk.ReplacedBytes; kept > 0 {
		fmt.Fprintf(c.app.err, "sett: %d MiB are kept for the undo of a restore; sett changes lists it\n", kept>>20+1)
	}
}

// printReasons prints below the table why nodes are not ready. The reasons are too long for a
// column.
func (c *connection) printReasons(nodes []survey.Node) error {
	text := ""
	for _, n := range nodes {
		name := cmp.Or(n.ID, n.Endpoint)
		if n.Reason != "" {
			text += "\n" + c.fit(name+" is "+n.Health+": "+advice.OneLine(n.Reason)) + "\n"
		}
		if n.Note != "" {
			text += "\n" + c.fit(name+" "+advice.OneLine(n.Note)) + "\n"
		}
	}
	return c.app.write([]byte(text))
}
