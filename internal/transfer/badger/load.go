package badger

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/delays"
	"github.com/settkv/sett/internal/transfer"
	"github.com/settkv/sett/internal/transfer/badger/badgerfile"
	"github.com/settkv/sett/kv"
)

// errStopped ends a walk whose consumer wants no more keys.
var errStopped = errors.New("stopped")

// Load puts the live keys, and then deletes those that are deleted or expired. It is not atomic.
func (s *Source) Load(ctx context.Context, cl *client.Client) (transfer.Changes, error) {
	res, err := s.load(ctx, cl)
	if err != nil {
		err = fmt.Errorf("%w; the import is incomplete, with at least %d keys loaded and %d deleted: "+
			"fix the cause and repeat it", err, res.Loaded, res.Deleted)
	}
	return res, err
}

func (s *Source) load(ctx context.Context, cl *client.Client) (transfer.Changes, error) {
	var res transfer.Changes
	loaded, err := cl.LoadChanges(ctx, s.puts(ctx, delays.Asking(ctx, cl.Cluster), &res.Skipped))
	res.Loaded, res.Revision = loaded.Applied, loaded.Revision
	if err != nil {
		return res, err
	}
	// A node ignores a key that has expired during the load, so its older value must be deleted too.
	if now := s.now(); s.hasKeys && s.firstGone <= now {
		err = s.deleteGone(ctx, cl, now, &res)
	}
	return res, err
}

// puts yields the keys that are kept, in order, and counts the skipped ones.
func (s *Source) puts(ctx context.Context, check *delays.Check, skipped *uint64) iter.Seq2[client.Change, error] {
	return func(yield func(client.Change, error) bool) {
		err := s.walk(ctx, "import", func(m *badgerfile.Merge) error {
			if m.Newest.Gone(s.checkedAt) {
				return nil
			}
			e, kept, err := s.entry(ctx, m)
			if err == nil && kept {
				err = check.Note(&e.Item)
			}
			switch {
			case err != nil:
				return err
			case !kept:
				*skipped++
			case !yield(client.Change{Item: e.Item}, nil):
				return errStopped
			}
			return nil
		})
		if err != nil && !errors.Is(err, errStopped) {
			yield(client.Change{}, err)
		}
	}
}

// deleteGone deletes the keys of the cluster that are deleted or expired in Badger. It uses transactions, because a
// bulk load does not tell how many keys existed.
func (s *Source) deleteGone(ctx context.Context, cl *client.Client, now uint64, res *transfer.Changes) error {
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
	existing := clusterKeys{cl: cl, end: s.o.Keys.End}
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
