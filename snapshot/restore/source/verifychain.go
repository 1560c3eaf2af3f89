package source

import (
	"cmp"
	"context"
	"encoding/hex"
	"io"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
)

// BackupReport describes a backup or a chain, as far as it was read. Its FormatVersion is 0 if there was no header.
type BackupReport struct {
	FormatVersion int         `json:"format_version"`
	ClusterID     string      `json:"cluster_id"`
	Node          string      `json:"node"`
	CreatedAt     time.Time   `json:"created_at"`
	BaseRevision  kv.Revision `json:"base_revision"`
	Revision      kv.Revision `json:"revision"`
	Keys          uint64      `json:"keys"`
	Bytes         uint64      `json:"bytes"`
	SHA256        string      `json:"sha256"`
	Complete      bool        `json:"complete"`
}

// readBackup reads b to its end, which verifies it. each may be nil.
func readBackup(b *backup.Reader, each func(*kv.BackupEntry)) (BackupReport, error) {
	base := b.Header().Base
	for b.Next() {
		if each != nil {
			each(b.Entry())
		}
	}
	h, sum := b.Header(), b.Summary()
	out := BackupReport{
		FormatVersion: backup.FormatVersion, ClusterID: h.ClusterID, Node: h.Node, CreatedAt: h.CreatedAt, BaseRevision: base,
		Revision: h.Revision, Keys: sum.Entries, Bytes: sum.Bytes, Complete: b.Err() == nil,
	}
	if out.Complete {
		out.SHA256 = hex.EncodeToString(sum.SHA256[:])
	}
	return out, b.Err()
}

// Verify reads and verifies the chain. It calls each with every entry, unless each is nil.
// With an error, the report covers the part before it.
func (c *Chain) Verify(ctx context.Context, each func(*kv.BackupEntry)) (r BackupReport, err error) {
	err = c.read(ctx, io.Discard, func(b *backup.Reader) (err error) {
		r, err = readBackup(b, each)
		return err
	})
	return r, cmp.Or(err, c.about.SetupErr)
}

// Copy copies a compressed backup from in to w, encrypts it unless secret is nil, and verifies it on the way.
// It calls each with every entry, unless each is nil.
func Copy(w io.Writer, in io.Reader, secret *backup.Secret, each func(*kv.BackupEntry)) (r BackupReport, err error) {
	var sealed io.WriteCloser
	if secret != nil {
		if sealed, err = secret.Encrypt(w); err != nil {
			return r, err
		}
		w = sealed
	}
	b, err := openBackup(io.TeeReader(in, w), nil) // it is complete only at the end of in
	if err == nil {
		r, err = readBackup(b, each)
	}
	if err != nil {
		return r, restore.BadData(err)
	}
	if sealed != nil {
		return r, sealed.Close()
	}
	return r, nil
}
