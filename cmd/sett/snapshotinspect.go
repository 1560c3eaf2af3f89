package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/backups"
	"github.com/settkv/sett/kv"
)

// maxPrefixes bounds the prefixes that inspect lists. The keys of all others are counted together.
const maxPrefixes = 1000

type prefixSize struct{ keys, bytes, deleted uint64 }

func (a *app) snapshotInspectCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "inspect FILE", Short: "Print a backup's header, counts and sizes by prefix", Args: cobra.ExactArgs(1)}
	out := a.outputFlag(cmd)
	secrets := addSecretFlags(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		sizes := map[string]*prefixSize{}
		var leased uint64
		r, err := checkBackups(args, secrets, func(e *kv.BackupEntry) {
			if e.Item.Key == "" { // a lease without keys
				return
			}
			if e.Item.Lease != 0 {
				leased++
			}
			s := group(sizes, e.Item.Key)
			if e.Deleted {
				s.deleted++
				return
			}
			s.keys++
			s.bytes += uint64(len(e.Item.Key) + len(e.Item.Value))
		})
		if r.FormatVersion == 0 {
			return err // there is no header
		}
		// An incomplete backup is shown as far as it can be read, and is an error.
		return errors.Join(out.printInspection(r, leased, sizes), err)
	}
	return cmd
}

func (c *printer) printInspection(r backups.Report, leased uint64, sizes map[string]*prefixSize) error {
	if c.output == outputJSON {
		return c.printJSON(struct {
			backups.Report
			Leased uint64 `json:"leased_keys,omitzero"`
		}{r, leased})
	}
	if c.output == outputRaw {
		return c.app.printf("%s\n", r.SHA256)
	}
	rows := [][]string{
		{"format", fmt.Sprint(r.FormatVersion)}, {"cluster", backups.Printable(r.ClusterID)},
		{"node", backups.Printable(r.Node)}, {"created", r.CreatedAt.Format(time.RFC3339)},
		{"revisions", fmt.Sprintf("%d to %d", r.BaseRevision+1, r.Revision)}, {"entries", fmt.Sprint(r.Keys)}, {"bytes", fmt.Sprint(r.Bytes)},
		{"sha256", r.SHA256}, {"complete", fmt.Sprint(r.Complete)},
	}
	if leased > 0 {
		rows = append(rows, []string{"leased", fmt.Sprint(leased)})
	}
	for _, row := range rows {
		if _, err := fmt.Fprintf(c.app.out, "%-10s %s\n", row[0], row[1]); err != nil {
			return err
		}
	}
	table := [][]string{{"PREFIX", "KEYS", "BYTES", "DELETED"}}
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		s := sizes[name]
		table = append(table, []string{groupName(name), fmt.Sprint(s.keys), fmt.Sprint(s.bytes), fmt.Sprint(s.deleted)})
	}
	return c.printTable(nil, table)
}

func (a *app) snapshotListCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list [DIR]",
		Aliases: []string{"ls"},
		Short:   "List the backups in a directory or bucket, and their chains",
		Long: `List the backups in DIR, oldest first. DIR may be an address s3://BUCKET/PREFIX. The
default is SETT_BACKUP_TARGET, or else the current directory.

CONTINUES names the file that a restore needs before an incremental backup. The command
reads only the first header of each file; sett snapshot verify checks the content.`,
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
		if info := backups.Stat(address); address == input.Stdin && info == nil || info != nil && !info.IsDir() {
			return usagef("%s is not a directory; sett snapshot inspect describes one backup", backups.Printable(address))
		}
		secret, err := secrets.secret()
		if err != nil {
			return err
		}
		list, err := backups.List(cmd.Context(), address, secret)
		if err != nil {
			return err
		}
		return out.printBackups(list)
	}
	return cmd
}

func (c *printer) printBackups(list []*backups.Listed) error {
	table := [][]string{{"NAME", "KIND", "CREATED", "REVISION", "BYTES", "CLUSTER", "CONTINUES"}}
	for _, b := range list {
		var created, revision string
		if b.Revision != 0 {
			created, revision = b.CreatedAt.Format(time.RFC3339), fmt.Sprint(b.Revision)
		}
		continues := backups.Printable(b.Continues)
		switch {
		case b.Kind == backups.KindEncrypted:
			continues = "(needs its --pass-file or --key-file)"
		case b.Kind == backups.KindUnreadable:
			continues = "(" + backups.Printable(b.Error) + ")"
		case !b.Restorable:
			continues = fmt.Sprintf("(missing: a chain up to revision %d)", b.BaseRevision)
		}
		table = append(table, []string{backups.Printable(b.Name), b.Kind, created, revision, fmt.Sprint(b.FileBytes), backups.Printable(b.ClusterID), continues})
	}
	return c.printTable(map[string][]*backups.Listed{"backups": list}, table)
}
