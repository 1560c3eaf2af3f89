package fsm

import (
	"context"
	"errors"
	"fmt"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/integrity"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

// Import fills an empty state machine with the keys of src, which must come in their order. Unlike a restore, it keeps the
// version and both revisions of each key. The cluster time advances to the header's CreatedAt.
//
// The import itself becomes the revision after that of src. This revision has no changes, and is the oldest one that
// can be read. A watch that has seen all changes of src therefore continues without a gap, and a watch from an earlier
// revision fails as compacted.
//
// Import bypasses the Raft log. It must be called before Raft first runs, and other nodes must receive the data
// in a snapshot. After an error the store must be discarded.
func (f *FSM) Import(ctx context.Context, src kv.Backup) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	s, h := &f.state, src.Header()
	switch {
	case s.Rev != mvcc.FirstRevision || s.Keys != 0:
		return errors.New("only an empty store can import data")
	case h.Base != 0 || h.Revision > kv.MaxRestoredCount:
		return fmt.Errorf("data with the revisions %d to %d can't be imported", h.Base, h.Revision)
	}
	b, err := f.newBatch()
	if err != nil {
		return err
	}
	defer b.close()
	r := &restoring{set: s.Set, digest: integrity.Digest{Base: s.Base}}
	for last := ""; src.Next(); {
		it := &src.Entry().Item
		if err := checkImported(it, last, h.Revision); err != nil {
			return err
		}
		last = it.Key
		if err := b.importKey(r, it); err != nil {
			return err
		}
		if !b.full() {
			continue
		}
		if f.store.Engine().Full() {
			return kv.Errorf(kv.CodeDiskFull, "the disk is nearly full after %d of %d keys: free space and try again", r.keys, h.Keys)
		}
		if err := errors.Join(b.flush(), ctx.Err()); err != nil {
			return err
		}
		f.reportNeededLocked()
	}
	if err := src.Err(); err != nil {
		return err
	}
	s.Rev, s.Compact, s.Trimmed, s.Clock = h.Revision+1, h.Revision+1, h.Revision, max(s.Clock, codec.Millis(h.CreatedAt))
	if s.Rev > mvcc.FirstRevision {
		b.blocks.Skip(b.w, s.Rev, s)
	}
	f.digest = &r.digest
	f.checkpoint(b.w)
	if err := b.flush(); err != nil {
		return err
	}
	f.publish()
	return nil
}

// checkImported returns an error if a key can't be stored after the key last, in data of revision rev.
func checkImported(it *kv.Item, last string, rev kv.Revision) error {
	var problem string
	switch {
	case len(it.Key) > kv.MaxKeyBytesBound:
		problem = fmt.Sprintf("it has %d bytes, and this version of sett allows %d; delete it or give it a shorter name", len(it.Key), kv.MaxKeyBytesBound)
	case it.Key <= last:
		problem = "it is empty or out of order"
	case it.CreateRevision < mvcc.FirstRevision || it.CreateRevision > it.ModRevision || it.ModRevision > rev:
		problem = fmt.Sprintf("its revisions %d and %d don't fit data of revision %d", it.CreateRevision, it.ModRevision, rev)
	case it.Version == 0 || it.Version > kv.MaxRestoredCount:
		problem = fmt.Sprintf("its version is %d", it.Version)
	case it.Lease != 0:
		problem = "it has a lease, which only a restore can bring back"
	case command.ValidateEntry(&kv.BackupEntry{Item: *it}, false) != nil || kv.CheckContentType(it.ContentType) != nil:
		problem = "its value, content type or expiry is out of range"
	default:
		return nil
	}
	return kv.Errorf(kv.CodeInvalidArgument, "key %.200q can't be imported: %s", it.Key, problem)
}

// importKey writes a new key into the data set of r, and counts it in the state.
func (b *batch) importKey(r *restoring, it *kv.Item) error {
	rec := mvcc.RecordOf(it)
	before := r.live
	b.loadRecord(r, it.Key, nil, rec)
	b.f.state.Keys++
	b.f.state.Live += r.live - before
	return b.f.directories.Count(b.view.image.Reader, b.f.metadata.quotas, it.Key, nil, rec)
}
