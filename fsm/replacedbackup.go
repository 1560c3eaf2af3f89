package fsm

import (
	"context"
	"iter"
	"slices"

	"github.com/settkv/sett/fsm/backupstream"
	"github.com/settkv/sett/fsm/integrity"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

// LastReplaced returns the last revision of the newest replaced data set, or 0. It is for this module.
func (rd *Reader) LastReplaced() kv.Revision {
	if list := rd.pub.Load().replaced; len(list) > 0 {
		return list[len(list)-1].Rev
	}
	return 0
}

// BackupOfReplaced opens a full backup of the oldest replaced data set that ends at rev. It is for this module. A
// standby can't undo its new copy, because it takes no writes.
func (rd *Reader) BackupOfReplaced(rev kv.Revision, node string, memory *budget.Hold) (kv.Backup, error) {
	p := rd.pub.Load()
	var kept []kv.Revision
	for _, r := range p.replaced {
		kept = append(kept, r.Rev)
	}
	i := slices.Index(kept, rev)
	if i < 0 {
		return nil, kv.Errorf(kv.CodeCompacted, "no replaced data ends at revision %d; the kept ones end at %v", rev, kept)
	}
	r := p.replaced[i]
	b := &replacedBackup{rd: rd, set: r, memory: memory, header: kv.BackupHeader{
		ClusterID: p.clusterID, Node: node, CreatedAt: p.corrections.TimeOfDay(codec.TimeOf(r.Clock)),
		Revision: r.Rev, Keys: r.Keys, Bytes: r.Live, RequiresTokens: Access{p.access}.Enabled(),
	}}
	b.next, b.stop = iter.Pull(b.read)
	return b, nil
}

// replacedBackup implements kv.Backup.
type replacedBackup struct {
	rd     *Reader
	set    replaced
	memory *budget.Hold
	header kv.BackupHeader
	next   func() (kv.BackupEntry, bool)
	stop   func()
	entry  kv.BackupEntry
	err    error
}

func (b *replacedBackup) Header() kv.BackupHeader { return b.header }
func (b *replacedBackup) Entry() *kv.BackupEntry  { return &b.entry }
func (b *replacedBackup) Err() error              { return b.err }
func (b *replacedBackup) Close()                  { b.stop() }

func (b *replacedBackup) Next() (ok bool) {
	b.entry, ok = b.next()
	return ok
}

func (b *replacedBackup) open() (mvcc.Versions, error) {
	newest, err := b.rd.read()
	if err != nil {
		return nil, err
	}
	list, err := replacedIn(newest)
	if err == nil && !slices.ContainsFunc(list, func(r replaced) bool { return r.Set == b.set.Set }) {
		err = kv.Errorf(kv.CodeCompacted, "the replaced data of revision %d was discarded during its backup", b.set.Rev)
	}
	if err != nil {
		newest.Close()
		return nil, err
	}
	return mvcc.Versions{b.set.image(newest)}, nil
}

// read yields all keys, and then compares them with the digest of the data set.
func (b *replacedBackup) read(yield func(kv.BackupEntry) bool) {
	got := integrity.Tally{Digest: integrity.Digest{Base: b.set.Base}}
	b.err = mvcc.EachKey(context.Background(), b.open, func(v mvcc.Versions, key string, recs []*mvcc.Record) error {
		got.Replace(key, nil, recs[0])
		var e kv.BackupEntry
		err := backupstream.ReadEntry(&e, v[0], key, new(*recs[0]), b.memory)
		if err == nil && !yield(e) {
			return context.Canceled
		}
		return err
	})
	if b.err == nil {
		b.err = b.set.match(&got)
	}
}
