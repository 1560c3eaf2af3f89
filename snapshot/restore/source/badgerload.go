package source

import (
	"context"
	"fmt"
	"iter"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/badgerfile"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
)

// Load puts the live keys, and then deletes those that are deleted or expired. It is not atomic.
func (s *badgerSource) Load(ctx context.Context, cl *client.Client) (restore.Changes, error) {
	var res restore.Changes
	o := client.ImportOptions{Force: s.o.Options.Force, SkipEqual: true}
	loaded, err := cl.ImportChanges(ctx, s.puts(ctx, &res.Skipped), o)
	res.Loaded, res.Equal = loaded.Applied-loaded.SkippedEqual, loaded.SkippedEqual
	res.Revision = loaded.Revision
	// A node ignores a key that has expired during the load, so its older value must be deleted too.
	if now := s.now(); err == nil && s.hasKeys && s.firstGone <= now {
		err = s.deleteGone(ctx, cl, now, &res)
	}
	if err != nil {
		err = fmt.Errorf("%w; the import is incomplete, with at least %d keys loaded and %d deleted: "+
			"fix the cause and repeat it", err, res.Loaded, res.Deleted)
	}
	return res, err
}

// puts yields the keys that are kept, in order, and counts the skipped ones.
func (s *badgerSource) puts(ctx context.Context, skipped *uint64) iter.Seq2[client.Change, error] {
	return restore.Sequence(func(put func(client.Change) error) error {
		return s.walk(ctx, "import", func(m *badgerfile.Merge) error {
			if m.Newest.Gone(s.checkedAt) {
				return nil
			}
			e, kept, err := s.entry(ctx, m)
			if kept {
				return put(client.Change{Item: e.Item})
			}
			if err == nil {
				*skipped++
			}
			return err
		})
	})
}

// deleteGone deletes the keys of the cluster that are deleted or expired in Badger. It uses transactions, because a
// bulk load does not tell how many keys existed.
func (s *badgerSource) deleteGone(ctx context.Context, cl *client.Client, now uint64, res *restore.Changes) error {
	const batchBytes, opBytes = 128 << 10, 16 // escaped, a batch still fits the lowest max-request-bytes
	var ops []kv.Op
	size := 0
	flush := func() error {
		txn, err := cl.Txn(ctx, kv.Txn{Then: ops})
		for _, op := range txn.Ops {
			res.Deleted += op.Deleted
		}
		res.Revision = max(res.Revision, txn.Revision)
		ops, size = nil, 0
		return err
	}
	existing := clusterKeys{cl: cl, end: s.keys.End}
	err := s.walk(ctx, "delete", func(m *badgerfile.Merge) error {
		key := m.Newest.Key
		if !m.Newest.Gone(now) || uint64(len(key)) > s.limits.MaxKeyBytes {
			return nil
		}
		has, err := existing.mayHave(ctx, key)
		if !has {
			return err
		}
		ops = append(ops, kv.Op{Kind: kv.OpDelete, Key: string(key)})
		size += len(key) + opBytes
		if size < batchBytes {
			return nil
		}
		return flush()
	})
	if err != nil || len(ops) == 0 {
		return err
	}
	return flush()
}
