package backupstream

import (
	"cmp"
	"slices"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/clock"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
)

// A journal ends with the change block that reaches one of these limits, so that a backlog is saved in steps.
const (
	journalRevisions = 250_000
	journalBytes     = 256 << 20
)

func (o *Opener) openJournal(opts Options) (Stream, error) {
	release, _ := o.r.Hold(opts.Since) // HeldImage fails if some of the history is gone
	im, err := o.r.HeldImage(opts.Since)
	if err != nil {
		release()
		return Stream{}, err
	}
	defer im.Close()
	m, err := o.planJournal(im, opts)
	if err != nil {
		release()
		return Stream{}, o.r.FailIfCorrupt(err)
	}
	b := &backup{Opener: o, memory: opts.Memory, release: release, header: kv.BackupHeader{
		ClusterID: o.r.State().ClusterID, Node: opts.Node, CreatedAt: m.Corrections.TimeOfDay(m.Time),
		Base: opts.Since, Revision: im.Rev,
	}}
	j := &journal{backup: b, walk: o.r.Walk(opts.Since, im.Rev)}
	j.foldsTakes = !opts.forStandby && im.State.Level >= feature.PutVersions
	return Stream{Backup: clock.ShiftExpiry(j, m.Corrections.Skew()), Manifest: m, More: !im.Newest()}, nil
}

// planJournal moves im from the base of a journal to its last revision, and returns the journal's manifest.
func (o *Opener) planJournal(im *mvcc.Image, opts Options) (m manifest.Manifest, err error) {
	maxBytes := uint64(journalBytes)
	if opts.forStandby {
		maxBytes = seriesBytes
	}
	ticks, err := o.advance(im, maxBytes)
	if err != nil {
		return m, err
	}
	if opts.forStandby {
		m, err = dated(m, im, o.r.State())
	} else {
		m, err = manifestOf(im, o.r.State())
	}
	if err != nil {
		return m, err
	}
	m.Ticks = ticks.arrived
	if !opts.forStandby && !slices.Equal(ticks.made, ticks.arrived) {
		m.Source = &manifest.Source{Ticks: ticks.made}
	}
	m.Authors, err = authorsAfter(im, opts.Since)
	return m, err
}

// journalTicks has the times of a journal's revisions. They differ for those that a standby has copied from Sett.
type journalTicks struct{ arrived, made []manifest.Tick }

func (t *journalTicks) add(rev kv.Revision, arrived, made kv.Attribution) {
	t.arrived, t.made = withTick(t.arrived, rev, arrived), withTick(t.made, rev, made)
}

func withTick(ticks []manifest.Tick, rev kv.Revision, a kv.Attribution) []manifest.Tick {
	if ms := codec.Millis(a.Time); ms != 0 && (ticks == nil || ms > ticks[len(ticks)-1].Millis) {
		return append(ticks, manifest.Tick{From: rev, Millis: ms})
	}
	return ticks
}

// advance moves im to the last revision of the journal that begins after im's revision. It returns the ticks.
func (o *Opener) advance(im *mvcc.Image, maxBytes uint64) (ticks journalTicks, err error) {
	since := im.Rev
	times := o.r.Attributions(im)
	made, madeErr := times.Of(since)
	times.Arrivals = true
	base, err := times.Of(since)
	if err := cmp.Or(madeErr, err); err != nil {
		return ticks, err
	}
	if !base.Approximate {
		ticks.add(since, base, made)
	}
	blocks := im.ReadBlocks(since + 1)
	defer blocks.Close()
	var first, last *mvcc.Block
	for !im.Newest() && im.Rev-since < journalRevisions && (first == nil || last.Written-first.Written < maxBytes) {
		last, err = blocks.Next()
		if last == nil {
			return ticks, cmp.Or(err, mvcc.ErrMissing(im.Rev+1))
		}
		if len(last.Changes) == 0 {
			ticks.add(max(last.From, since+1), last.Arrival(last.Last), last.Attribution(last.Last))
		}
		for i := range last.Changes {
			if rev := last.Changes[i].Rev; rev > since {
				ticks.add(rev, last.Arrival(rev), last.Attribution(rev))
			}
		}
		first, im.Rev = cmp.Or(first, last), last.Last
	}
	return ticks, nil
}

// authorsAfter returns the authors of the revisions after since, up to that of im.
func authorsAfter(im *mvcc.Image, since kv.Revision) (authors manifest.Authors, err error) {
	blocks := im.ReadBlocks(since + 1)
	defer blocks.Close()
	for since < im.Rev {
		b, err := blocks.Next()
		if b == nil {
			return nil, cmp.Or(err, mvcc.ErrMissing(since+1))
		}
		for i := range b.Changes {
			if c := &b.Changes[i]; c.Rev > since {
				by := b.Attribution(c.Rev)
				authors.Add(c.Rev, manifest.Author{Name: by.Author, Cause: by.Cause, Expiry: c.Kind == kv.EventExpire})
				since = c.Rev
			}
		}
		since = b.Last // the block may have no changes
	}
	return authors, nil
}

// journal has an entry for each change of a walk. If foldsTakes is set, that of a claim can also stand for the change
// of its job, which is then named in folded.
type journal struct {
	*backup
	walk       *mvcc.Walk
	foldsTakes bool
	folded     mvcc.KeyChange
}

// Close releases the journal. It is idempotent.
func (j *journal) Close() {
	j.walk.Close()
	j.close()
}

func (j *journal) Next() bool {
	if j.closed() {
		return false
	}
	c, err := j.walk.NextChange()
	if c != nil && c.Rev == j.folded.Rev && c.Key == j.folded.Key {
		c, err = j.walk.NextChange()
	}
	if c != nil {
		err = j.take(c)
	}
	if c == nil || err != nil {
		j.Close()
		j.err = j.r.FailIfCorrupt(err)
	}
	return !j.closed()
}

// take makes c the current entry.
func (j *journal) take(c *mvcc.Change) error {
	if c.Kind != kv.EventPut {
		j.entry = kv.BackupEntry{Item: kv.Item{Key: c.Key, ModRevision: c.Rev}, Deleted: true}
		return nil
	}
	rec, err := j.walk.Image.Changed(&c.KeyChange, c.Rev)
	if err != nil {
		return err
	}
	if err := ReadEntry(&j.entry, j.walk.Image, c.Key, rec, j.memory); err != nil || !j.foldsTakes {
		return err
	}
	return j.foldTake()
}
