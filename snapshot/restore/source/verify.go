package source

import (
	"cmp"
	"context"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
)

// Report describes a source, as far as it was read. Only Sett's backups have a version and a hash.
type Report struct {
	BackupReport
	// Format is empty for those.
	Format format.Kind `json:"format,omitzero"`
}

// Verify reads a source to its end. It calls each with every entry, unless each is nil.
func Verify(ctx context.Context, src restore.Source, each func(*kv.BackupEntry)) (r Report, err error) {
	if chain, ok := src.(*Chain); ok {
		r.BackupReport, err = chain.Verify(ctx, each)
		return r, err
	}
	err = src.Read(ctx, func(b kv.Backup) error {
		for b.Next() {
			e := b.Entry()
			if e.Item.Key != "" {
				r.Keys++
				r.Bytes += uint64(len(e.Item.Key) + len(e.Item.Value))
			}
			if each != nil {
				each(e)
			}
		}
		return b.Err()
	})
	about := src.Describe()
	r.Format, r.Complete = about.Format, err == nil && !about.Unmarked
	if r.Format == format.Etcd {
		r.Revision = about.Header.Revision
	}
	return r, cmp.Or(err, about.SetupErr)
}
