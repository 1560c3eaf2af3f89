package etcdsource

import (
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore/etcd"
)

const (
	// maxRevisionBytes bounds the memory of one revision, in which etcd can delete any number of keys.
	maxRevisionBytes = 64 << 20
	// changeBytes is about the memory of a change without its key and value.
	changeBytes = 256
)

// folder joins the events of a watch to consecutive revisions, and passes them to do.
type folder struct {
	do   func(role.Revision) error
	done kv.Revision
	// changes are the events of the revision after done so far.
	changes []kv.BackupEntry
	bytes   int
}

// take takes a response with events. Only a fragment can end within a revision.
func (f *folder) take(res *pb.WatchResponse) error {
	for _, e := range res.Events {
		rev := kv.Revision(e.GetKv().GetModRevision())
		if rev <= f.done {
			continue
		}
		if rev > f.done+1 {
			if err := f.flush(); err != nil {
				return err
			}
		}
		if rev > f.done+1 {
			return fmt.Errorf("%w %d: etcd's watch went on with revision %d", role.ErrGap, f.done+1, rev)
		}
		f.bytes += changeBytes + len(e.Kv.Key) + len(e.Kv.Value)
		if f.bytes > maxRevisionBytes {
			return fmt.Errorf("%w %d in a size that a standby can replay: it changes more than %d keys",
				role.ErrGap, rev, len(f.changes))
		}
		change := kv.BackupEntry{Item: etcd.Item(e.Kv), Deleted: e.Type == mvccpb.Event_DELETE}
		change.Item.Lease = kv.LeaseID(e.Kv.Lease)
		f.changes = append(f.changes, change)
	}
	if res.Fragment {
		return nil
	}
	return f.flush()
}

func (f *folder) flush() error {
	if len(f.changes) == 0 {
		return nil
	}
	if err := f.do(role.Revision{Number: f.done + 1, Changes: fold(f.changes)}); err != nil {
		return err
	}
	f.done++
	f.changes, f.bytes = nil, 0
	return nil
}

// fold keeps the last change of each key. It drops a key that the revision both creates and deletes.
func fold(changes []kv.BackupEntry) []kv.BackupEntry {
	if len(changes) == 1 {
		return changes
	}
	folded := changes[:0]
	at, created := map[string]int{}, map[string]bool{}
	for _, c := range changes {
		if i, again := at[c.Item.Key]; again {
			folded[i] = c
			continue
		}
		at[c.Item.Key], folded = len(folded), append(folded, c)
		if c.Item.Version == 1 {
			created[c.Item.Key] = true
		}
	}
	return slices.DeleteFunc(folded, func(c kv.BackupEntry) bool { return c.Deleted && created[c.Item.Key] })
}
