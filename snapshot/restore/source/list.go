package source

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/snapshot/target"
)

// Suffix ends the names of backup files. [List] reports such a file even if it is no backup.
const Suffix = ".backup"

// listParallel is the number of headers that List reads at a time.
const listParallel = 8

// The kinds of listed files.
const (
	KindFull        = "full"
	KindIncremental = "incremental"
	KindEncrypted   = "encrypted"
	KindUnreadable  = "unreadable"
)

// Listed describes a file by its first header. The header of an encrypted or unreadable file is empty.
type Listed struct {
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

// List returns the backups in a directory or under an s3:// address, oldest first, and linked to chains.
func List(ctx context.Context, address string, secret *backup.Secret) ([]*Listed, error) {
	t, err := target.Open(address, os.Getenv)
	if err != nil {
		return nil, err
	}
	names, err := t.List(ctx, "")
	if err != nil {
		return nil, err
	}
	list := make([]*Listed, len(names))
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
	list = slices.DeleteFunc(list, func(b *Listed) bool { return b == nil })
	linkBackups(list)
	return list, nil
}

// describeBackup reads the header of a file. It returns nil if the file is not a backup and is not named like one.
func describeBackup(ctx context.Context, t target.Target, name string, secret *backup.Secret) *Listed {
	b := &Listed{Name: name, Kind: KindFull}
	var h kv.BackupHeader
	var err error
	if b.FileBytes, err = t.Size(ctx, name); err == nil {
		h, err = ReadHeader(ctx, t, name, secret)
	}
	switch {
	case errors.Is(err, backup.ErrEncrypted):
		b.Kind = KindEncrypted
	case errors.Is(err, target.ErrNotRegular) || errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.Is(err, kv.ErrInvalidArgument) && !errors.Is(err, kv.ErrUnknownVersion) && !strings.HasSuffix(name, Suffix):
		return nil
	case err != nil:
		b.Kind, b.Error = KindUnreadable, restore.Unreadable("", err).Cause
	case h.Base != 0:
		b.Kind = KindIncremental
	}
	b.ClusterID, b.Node, b.CreatedAt, b.BaseRevision, b.Revision = h.ClusterID, h.Node, h.CreatedAt, h.Base, h.Revision
	return b
}

// ReadHeader returns the first header of a file at a target.
func ReadHeader(
	ctx context.Context, t target.Target, name string, secret *backup.Secret,
) (h kv.BackupHeader, err error) {
	f, err := t.Open(ctx, name)
	if err != nil {
		return h, err
	}
	defer f.Close()
	b, err := openBackup(f, secret)
	if err != nil {
		return h, err
	}
	return b.Header(), nil
}

// openBackup reads the first header in r, which may be compressed, encrypted or incremental.
func openBackup(r io.Reader, secret *backup.Secret) (*backup.Reader, error) {
	plain, err := backup.Unwrap(r, secret) // it holds nothing that needs a Close
	if err != nil {
		return nil, err
	}
	return backup.NewPartReader(plain)
}

// linkBackups sorts the list and links each increment to a restorable backup of its base revision. It prefers a full
// backup, and then the increment that spans the most revisions.
func linkBackups(list []*Listed) {
	slices.SortStableFunc(list, func(a, b *Listed) int {
		return cmp.Or(cmp.Compare(a.ClusterID, b.ClusterID), cmp.Compare(a.Revision, b.Revision), cmp.Compare(a.BaseRevision, b.BaseRevision))
	})
	type state struct {
		cluster  string
		revision kv.Revision
	}
	restores := map[state]string{}
	for _, b := range list {
		if b.Kind == KindIncremental {
			b.Continues = restores[state{b.ClusterID, b.BaseRevision}]
		}
		b.Restorable = b.Kind == KindFull || b.Continues != ""
		if b.Restorable {
			s := state{b.ClusterID, b.Revision}
			restores[s] = cmp.Or(restores[s], b.Name)
		}
	}
	slices.SortStableFunc(list, func(a, b *Listed) int { return a.CreatedAt.Compare(b.CreatedAt) })
}
