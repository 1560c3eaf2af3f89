package main

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/archive"
	"github.com/settkv/sett/snapshot/restore/source"
)

func (a *app) snapshotListCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list [DIR]",
		Aliases: []string{"ls"},
		Short:   "List the backups in a directory or bucket, and their chains",
		Long: `List the backups in DIR, oldest first. DIR may be an address s3://BUCKET/PREFIX. The
default is SETT_BACKUP_TARGET, or else the current directory.

CONTINUES names the file that a restore needs before an incremental backup. The command
reads only the first header of each file; sett snapshot verify checks the content. For a
backup-target it also says which moments the files of changes cover, by their names. It exits
with 1 if it can't follow a chain to its end.`,
		Args: cobra.MaximumNArgs(1),
	}
	out := a.outputFlag(cmd)
	secrets := addSecretFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		address := cmp.Or(strings.Join(args, ""), strings.TrimSpace(a.getenv("SETT_BACKUP_TARGET")), ".")
		address, err := input.Path(address)
		if err != nil {
			return err
		}
		if info := input.Stat(address); address == input.Stdin && info == nil || info != nil && !info.IsDir() {
			return usagef("%s is not a directory; sett snapshot inspect describes one backup", input.Printable(address))
		}
		secret, err := secrets.secret()
		if err != nil {
			return err
		}
		list, err := source.List(cmd.Context(), address, secret)
		if err != nil {
			return err
		}
		spans, err := source.Spans(cmd.Context(), address, secret)
		if err != nil {
			err = fmt.Errorf("not all chains could be followed: %s", cli.Line(err))
		}
		return cmp.Or(out.printBackups(list, spans), err)
	}
	return cmd
}

func (c *printer) printBackups(list []*source.Listed, spans []archive.Span) error {
	table := [][]string{{"NAME", "KIND", "CREATED", "REVISION", "BYTES", "CLUSTER", "CONTINUES"}}
	for _, b := range list {
		var created, revision string
		if b.Revision != 0 {
			created, revision = b.CreatedAt.Format(time.RFC3339), fmt.Sprint(b.Revision)
		}
		continues := input.Printable(b.Continues)
		switch {
		case b.Kind == source.KindEncrypted:
			continues = "(needs its --pass-file or --key-file)"
		case b.Kind == source.KindUnreadable:
			continues = "(" + input.Printable(b.Error) + ")"
		case !b.Restorable:
			continues = fmt.Sprintf("(missing: a chain up to revision %d)", b.BaseRevision)
		}
		table = append(table, []string{
			input.Printable(b.Name), b.Kind, created, revision, fmt.Sprint(b.FileBytes),
			input.Printable(b.ClusterID), continues,
		})
	}
	if c.output != outputJSON {
		defer c.app.printSpans(spans)
	}
	return c.printTable(struct {
		Backups []*source.Listed `json:"backups"`
		Spans   []archive.Span   `json:"spans,omitzero"`
	}{list, spans}, table)
}

func shownMoment(p archive.Point) string { return p.Time.Local().Format(archive.TimeFormat) }

// printSpans says on standard error which moments can be restored, because scripts read the list of files.
func (a *app) printSpans(spans []archive.Span) {
	for i, s := range spans {
		if i == 0 || spans[i-1].Cluster != s.Cluster {
			fmt.Fprintf(a.err, "sett: the cluster %s has files for any moment\n", input.Printable(s.Cluster))
		} else {
			fmt.Fprintln(a.err, "  and after a gap")
		}
		fmt.Fprintf(a.err, "  from %s to %s (revisions %d to %d)\n", shownMoment(s.From), shownMoment(s.To), s.From.Revision, s.To.Revision)
	}
}
