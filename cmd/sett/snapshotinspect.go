package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/restore/source"
)

// maxPrefixes bounds the prefixes that inspect lists. The keys of all others are counted together.
const maxPrefixes = 1000

type prefixSize struct{ keys, bytes, deleted uint64 }

func (a *app) snapshotInspectCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "inspect FILE", Short: "Print a backup's header, counts and sizes by prefix", Args: cobra.ExactArgs(1)}
	out := a.outputFlag(cmd)
	from := a.addSourceFlags(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		sizes := map[string]*prefixSize{}
		var leased uint64
		r, err := from.verify(args, func(e *kv.BackupEntry) {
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
		if r.FormatVersion == 0 && r.Format == format.Unknown {
			return err // there is no header
		}
		// An incomplete backup is shown as far as it can be read, and is an error.
		return errors.Join(out.printInspection(r, leased, sizes), err)
	}
	return cmd
}

func (c *printer) printInspection(r source.Report, leased uint64, sizes map[string]*prefixSize) error {
	if c.output == outputJSON {
		return c.printJSON(struct {
			source.Report
			Leased uint64 `json:"leased_keys,omitzero"`
		}{r, leased})
	}
	if c.output == outputRaw {
		return c.app.printf("%s\n", r.SHA256)
	}
	rows := [][]string{
		{"format", fmt.Sprint(r.FormatVersion)}, {"cluster", input.Printable(r.ClusterID)},
		{"node", input.Printable(r.Node)}, {"created", r.CreatedAt.Format(time.RFC3339)},
		{"revisions", fmt.Sprintf("%d to %d", r.BaseRevision+1, r.Revision)}, {"entries", fmt.Sprint(r.Keys)}, {"bytes", fmt.Sprint(r.Bytes)},
		{"sha256", r.SHA256}, {"complete", fmt.Sprint(r.Complete)},
	}
	if r.Format != format.Unknown {
		rows = [][]string{{"format", string(r.Format)}, {"entries", fmt.Sprint(r.Keys)}, {"bytes", fmt.Sprint(r.Bytes)}}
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
