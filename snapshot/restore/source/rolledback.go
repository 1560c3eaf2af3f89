package source

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// RolledBack reports whether writer was forced to replace the site old, and old lacks the data of their common
// revision. Its writes since the rollback then have revisions that an incremental backup leaves out.
func RolledBack(ctx context.Context, old, writer *client.Client) (bool, error) {
	theirs, err := writer.Standby(ctx)
	if err != nil || theirs.Fork.Resumed == 0 {
		return false, err
	}
	info, err := old.Cluster(ctx)
	if err != nil || info.ID != theirs.SourceID {
		return false, err
	}
	own, err := old.Standby(ctx)
	if err != nil || own.Revision >= theirs.Fork.Resumed { // it has copied the writer already
		return false, err
	}
	if own.Revision < theirs.Fork.Common {
		return true, nil
	}
	here, err := sumAt(ctx, old, theirs.Fork.Common)
	if err != nil {
		return false, err
	}
	there, err := sumAt(ctx, writer, theirs.Fork.Resumed)
	return err == nil && here != there, err
}

// sumAt returns a hash of the keys without a lease at a revision, in any order. It reads a backup, because a fenced
// site may serve nothing else.
func sumAt(ctx context.Context, cl *client.Client, rev kv.Revision) (sum [sha256.Size]byte, err error) {
	file, err := cl.Backup(ctx, kv.BackupQuery{ReadOptions: kv.ReadOptions{Consistency: kv.Stale, Revision: rev}})
	if err != nil {
		return sum, err
	}
	defer file.Close()
	b, err := openBackup(file, nil)
	if err != nil {
		return sum, err
	}
	_, err = readBackup(b, func(e *kv.BackupEntry) {
		if it := &e.Item; it.Lease == 0 {
			one := sha256.Sum256(fmt.Appendf(nil, "%d %q %s", it.ModRevision, it.Key, it.Value))
			subtle.XORBytes(sum[:], sum[:], one[:])
		}
	})
	return sum, err
}
