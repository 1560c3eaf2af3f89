package backupstream

import (
	"cmp"

	"github.com/settkv/sett/fsm/integrity"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

// backup is the common part of all kinds of backup. It compares their entries with the digest in memory.
type backup struct {
	*Opener
	memory *budget.Hold
	header kv.BackupHeader
	entry  kv.BackupEntry
	// got is the tally of the entries so far, for an incremental backup on top of its base. It is nil if the tally
	// of the base is not known.
	got *integrity.Tally
	// want is the tally of the newest revision at the beginning of the backup.
	want    *integrity.Tally
	release func() // nil after the end
	err     error
}

// begin starts a backup of im's revision. It holds the history after its base, or else after that revision.
func (o *Opener) begin(im *mvcc.Image, opts Options) (*backup, error) {
	from := cmp.Or(opts.Since, im.Rev)
	switch {
	case from > im.Rev:
		return nil, kv.Errorf(kv.CodeInvalidArgument,
			"the backup is of revision %d, so it cannot have the changes since revision %d", im.Rev, from)
	case from < im.State.Compact:
		return nil, im.State.Compacted(from)
	case opts.Since != 0 && opts.Since == o.r.State().Recopied:
		return nil, kv.Errorf(kv.CodeCompacted, "this cluster has copied revision %d from its source twice, so only a "+
			"backup of a later revision can be a base", from)
	}
	release, whole := o.r.Hold(from)
	if !whole {
		release()
		return nil, im.State.Compacted(from)
	}
	b := &backup{Opener: o, memory: opts.Memory, want: o.r.NewestTally(), release: release}
	state := o.r.State()
	if state.Set != im.State.Set && state.Recopied == im.Rev { // want may be of the other data
		release()
		return nil, mvcc.ErrRecopied(im.Rev)
	}
	b.header = kv.BackupHeader{
		ClusterID: state.ClusterID, Node: opts.Node, CreatedAt: state.Now, Base: opts.Since, Revision: im.Rev,
		RequiresTokens: state.Access.Enabled(),
	}
	return b, nil
}

func (b *backup) Header() kv.BackupHeader { return b.header }
func (b *backup) Entry() *kv.BackupEntry  { return &b.entry }
func (b *backup) Err() error              { return b.err }

// ReadEntry admits and reads the whole value of rec, and makes e its entry.
func ReadEntry(e *kv.BackupEntry, im *mvcc.Image, key string, rec *mvcc.Record, memory *budget.Hold) (err error) {
	if err := rec.Admit(memory); err != nil {
		return err
	}
	if rec.Value, err = integrity.VerifiedValue(im, rec); err != nil {
		return err
	}
	*e = kv.BackupEntry{Item: *rec.Item(key)}
	return im.DescribeLease(e)
}

// end ends the backup with err. If err is nil, all entries were read, and end compares them with the digest.
func (b *backup) end(err error) {
	if err == nil {
		err = b.compare()
	}
	b.err = b.r.FailIfCorrupt(err)
	b.close()
}

func (b *backup) compare() error {
	w := b.r.Walk(b.header.Revision, b.want.Rev)
	defer w.Close()
	if err := b.want.Undo(w); err != nil {
		return err
	}
	if b.got != nil {
		if err := b.got.Match(b.want); err != nil {
			return err
		}
	}
	b.tallies.Keep(b.want)
	return nil
}

func (b *backup) closed() bool { return b.release == nil }

func (b *backup) close() {
	if !b.closed() {
		b.release()
		b.release = nil
	}
}
