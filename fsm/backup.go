package fsm

import (
	"context"
	"time"

	"github.com/settkv/sett/fsm/backupstream"
	"github.com/settkv/sett/fsm/integrity"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

// maxBackup is the longest time for which a backup can hold history, the same as for a pin.
const maxBackup = kv.MaxPinTTL

// Backups returns the opener of all kinds of backup, for this module.
func (f *FSM) Backups() *backupstream.Opener { return f.backups }

// Sizes returns the size of the current keys, and that of all changes so far as the undo window counts them.
func (rd *Reader) Sizes() (dataBytes, changedBytes uint64) {
	p := rd.pub.Load()
	return p.Live, p.Written + uint64(p.Rev)*windowRevisionBytes
}

// backupReader implements backupstream.Reader.
type backupReader struct{ f *FSM }

func (r backupReader) State() backupstream.State {
	p := r.f.pub.Load()
	now, ok := r.f.TimeOfDay()
	if !ok || !r.f.KeepsTimeOfDay() {
		now = time.Now().UTC()
	}
	return backupstream.State{
		ClusterID: p.clusterID, Applied: p.Whole(), Set: p.Set, Recopied: p.role.Recopied,
		Now: now, Corrections: p.corrections, Settings: p.settings, Access: Access{p.access}, Quotas: p.sortedQuotas,
	}
}

func (r backupReader) WaitRevision(ctx context.Context, rev kv.Revision) error {
	return r.f.WaitRevision(ctx, rev)
}

func (r backupReader) NewestTally() *integrity.Tally {
	f := r.f
	f.mu.Lock()
	defer f.mu.Unlock()
	return &integrity.Tally{Rev: f.state.Rev, Keys: f.state.Keys, Digest: *f.digest, Generation: f.generation}
}

func (r backupReader) Count(ctx context.Context, rev kv.Revision) (uint64, error) {
	l, err := r.f.List(kv.Scan{KeysOnly: true}, rev)
	if err != nil {
		return 0, err
	}
	defer l.Close()
	return l.Count(ctx)
}

func (r backupReader) Hold(rev kv.Revision) (release func(), whole bool) {
	release = r.f.Hold(rev, maxBackup)
	return release, r.f.holds.keeps(rev)
}

func (r backupReader) ImageAt(rev kv.Revision) (*mvcc.Image, error)   { return r.f.imageAt(rev) }
func (r backupReader) HeldImage(rev kv.Revision) (*mvcc.Image, error) { return r.f.reopen(rev, rev) }
func (r backupReader) FailIfCorrupt(err error) error                  { return r.f.failIfCorrupt(err) }

func (r backupReader) Walk(from, to kv.Revision) *mvcc.Walk {
	return mvcc.NewWalk(from, to, r.f.reopen)
}

func (r backupReader) Attributions(im *mvcc.Image) mvcc.Attributions {
	return r.f.timelineOf(im).Attributions
}

func (r backupReader) Scan(im *mvcc.Image, start string, memory *budget.Hold) backupstream.Scanner {
	s := r.f.scanHeld(im, kv.Scan{Range: kv.Range{Start: start}})
	s.Admit(memory)
	return s
}
