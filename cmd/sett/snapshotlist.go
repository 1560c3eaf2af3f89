package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/backup/target"
	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/kv"
)

// listParallel is the number of headers that list reads at a time.
const listParallel = 8

// The kinds of listed files.
const (
	kindFull        = "full"
	kindIncremental = "incremental"
	kindEncrypted   = "encrypted"
	kindUnreadable  = "unreadable"
)

// listedBackup is a line of snapshot list.
type listedBackup struct {
	Name         string      `json:"name"`
	Kind         string      `json:"kind"`
	FileBytes    int64       `json:"file_bytes"`
	ClusterID    string      `json:"cluster_id,omitzero"`
	Node         string      `json:"node,omitzero"`
	CreatedAt    time.Time   `json:"created_at,omitzero"`
	BaseRevision kv.Revision `json:"base_revision"`
	Revision     kv.Revision `json:"revision"`
	// Continues is the file that a restore needs before this one. It is "" if no listed files lead back to a full backup.
	Continues  string `json:"continues,omitzero"`
	Restorable bool   `json:"restorable"`
	Error      string `json:"error,omitzero"`
}

func (a *app) snapshotListCommand() *cobra.Command {
	var secrets secretFlags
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
	conn := a.offlineFlags(cmd)
	secrets.add(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		address := cmp.Or(strings.Join(args, ""), strings.TrimSpace(a.getenv("SETT_BACKUP_TARGET")), ".")
		address, err := input.Path(address)
		if err != nil {
			return err
		}
		if info := stat(address); address == input.Stdin && info == nil || info != nil && !info.IsDir() {
			return usagef("%s is not a directory; sett snapshot inspect describes one backup", printable(address))
		}
		secret, err := secrets.secret()
		if err != nil {
			return err
		}
		list, err := listBackups(cmd.Context(), address, secret)
		if err != nil {
			return err
		}
		return conn.printBackups(list)
	}
	return cmd
}

// listBackups returns the backups at a target, oldest first, and linked to chains.
func listBackups(ctx context.Context, address string, secret *backup.Secret) ([]*listedBackup, error) {
	t, err := target.Open(address, os.Getenv)
	if err != nil {
		return nil, err
	}
	names, err := t.List(ctx, "")
	if err != nil {
		return nil, err
	}
	list := make([]*listedBackup, len(names))
	var readers errgroup.Group
	readers.SetLimit(listParallel)
	if secret != nil {
		readers.SetLimit(1) // a pass phrase takes 256 MiB for each file
	}
	for i, name := range names {
		if strings.HasSuffix(name, "/") || name == "" || files.Incidental(name) {
			continue
		}
		readers.Go(func() error {
			list[i] = describeBackup(ctx, t, name, secret)
			return ctx.Err()
		})
	}
	if err := readers.Wait(); err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(b *listedBackup) bool { return b == nil })
	linkBackups(list)
	return list, nil
}

// describeBackup reads the header of a file. It returns nil if the file is not a backup and is not named like one.
func describeBackup(ctx context.Context, t target.Target, name string, secret *backup.Secret) *listedBackup {
	b := &listedBackup{Name: name, Kind: kindFull}
	var h kv.BackupHeader
	var err error
	if b.FileBytes, err = target.Size(ctx, t, name); err == nil {
		h, err = readHeader(ctx, t, name, secret)
	}
	switch {
	case errors.Is(err, backup.ErrEncrypted):
		b.Kind = kindEncrypted
	case errors.Is(err, target.ErrNotRegular) || errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.Is(err, kv.ErrInvalidArgument) && !errors.Is(err, kv.ErrUnknownVersion) && !strings.HasSuffix(name, backupSuffix):
		return nil
	case err != nil:
		b.Kind, b.Error = kindUnreadable, errorLine(err)
	case h.Base != 0:
		b.Kind = kindIncremental
	}
	b.ClusterID, b.Node, b.CreatedAt, b.BaseRevision, b.Revision = h.ClusterID, h.Node, h.CreatedAt, h.Base, h.Revision
	return b
}

func readHeader(ctx context.Context, t target.Target, name string, secret *backup.Secret) (h kv.BackupHeader, err error) {
	f, err := t.Open(ctx, name)
	if err != nil {
		return h, err
	}
	defer f.Close()
	plain, err := backup.Unwrap(f, secret)
	if err != nil {
		return h, err
	}
	defer plain.Close()
	b, err := backup.NewPartReader(plain)
	if err != nil {
		return h, err
	}
	return b.Header(), nil
}

// linkBackups sorts the list and links each increment to a restorable backup of its base revision. It prefers a full
// backup, and then the increment that spans the most revisions.
func linkBackups(list []*listedBackup) {
	slices.SortStableFunc(list, func(a, b *listedBackup) int {
		return cmp.Or(cmp.Compare(a.ClusterID, b.ClusterID), cmp.Compare(a.Revision, b.Revision), cmp.Compare(a.BaseRevision, b.BaseRevision))
	})
	type state struct {
		cluster  string
		revision kv.Revision
	}
	restores := map[state]string{}
	for _, b := range list {
		if b.Kind == kindIncremental {
			b.Continues = restores[state{b.ClusterID, b.BaseRevision}]
		}
		b.Restorable = b.Kind == kindFull || b.Continues != ""
		if b.Restorable {
			s := state{b.ClusterID, b.Revision}
			restores[s] = cmp.Or(restores[s], b.Name)
		}
	}
	slices.SortStableFunc(list, func(a, b *listedBackup) int { return a.CreatedAt.Compare(b.CreatedAt) })
}

func (c *connection) printBackups(list []*listedBackup) error {
	if c.output == outputJSON {
		return printJSON(c.app.out, struct {
			Backups []*listedBackup `json:"backups"`
		}{list})
	}
	table := [][]string{{"NAME", "KIND", "CREATED", "REVISION", "BYTES", "CLUSTER", "CONTINUES"}}
	for _, b := range list {
		var created, revision string
		if b.Revision != 0 {
			created, revision = b.CreatedAt.Format(time.RFC3339), fmt.Sprint(b.Revision)
		}
		continues := printable(b.Continues)
		switch {
		case b.Kind == kindEncrypted:
			continues = "(needs its --pass-file or --key-file)"
		case b.Kind == kindUnreadable:
			continues = "(" + printable(b.Error) + ")"
		case !b.Restorable:
			continues = fmt.Sprintf("(missing: a chain up to revision %d)", b.BaseRevision)
		}
		table = append(table, []string{printable(b.Name), b.Kind, created, revision, fmt.Sprint(b.FileBytes), printable(b.ClusterID), continues})
	}
	return printTable(c.app.out, c.output, table)
}
