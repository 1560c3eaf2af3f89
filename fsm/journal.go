package fsm

import (
	"cmp"
	"crypto/sha256"
	"time"

	"github.com/settkv/sett/internal/base/budget"
	"github.com/settkv/sett/internal/base/daytime"
	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/internal/storage/manifest"
	"github.com/settkv/sett/kv"
)

// A journal ends with the change block that reaches one of these limits, so that a backlog is saved in steps.
const (
	journalRevisions = 250_000
	journalBytes     = 256 << 20
)

// Hold keeps the history after rev on this node, even if it is compacted, until release is called or d has passed. If some of
// that history is gone, Hold keeps the rest.
func (f *FSM) Hold(rev kv.Revision, d time.Duration) (release func()) {
	f.holds.mu.Lock()
	defer f.holds.mu.Unlock()
	return f.holds.takeLocked(max(rev, f.holds.floor), d)
}

// Manifest returns the manifest of an open full backup, for this module.
func (f *FSM) Manifest(b kv.Backup) (manifest.Manifest, error) {
	rev := b.Header().Revision
	im, err := f.reopen(rev, rev)
	if err != nil {
		return manifest.Manifest{}, err
	}
	defer im.Close()
	m, err := f.manifestOf(im)
	return m, f.failIfCorrupt(err)
}

// manifestOf returns the manifest of im's revision, without ticks.
func (f *FSM) manifestOf(im *mvcc.Image) (manifest.Manifest, error) {
	p := f.pub.Load()
	setup := p.setup()
	for i := range setup.Tokens {
		// The hash of a user with a password signs its logins. A reader of the backup must not be able to sign one.
		if t := &setup.Tokens[i]; t.Password != "" {
			t.Hash = [sha256.Size]byte{}
		}
	}
	return dated(manifest.Manifest{Setup: setup, SetupSum: setup.Sum()}, im, p)
}

// setup returns a copy of the setup, with all its secrets.
func (p *published) setup() *manifest.Setup {
	a := Access{p.access}
	setup := &manifest.Setup{Settings: p.settings, Closed: a.Enabled(), Policies: a.Policies(), Tokens: a.Tokens()}
	for _, q := range p.sortedQuotas() {
		setup.Quotas = append(setup.Quotas, manifest.Quota{Directory: []byte(q.Directory), Quota: q.Quota})
	}
	return setup
}

// dated adds the time of im's revision to m, and the log index of p.
func dated(m manifest.Manifest, im *mvcc.Image, p *published) (manifest.Manifest, error) {
	m.Time, m.Applied = codec.TimeOf(im.State.Clock), p.Whole()
	if im.Newest() {
		return withCorrections(m, p.corrections), nil
	}
	blocks := im.ReadBlocks(im.Rev + 1)
	defer blocks.Close()
	next, err := blocks.Next()
	if next == nil {
		return m, cmp.Or(err, mvcc.ErrMissing(im.Rev+1))
	}
	m.Time = next.Arrival(im.Rev + 1).Time
	return withCorrections(m, p.corrections), nil
}

// withCorrections adds the corrections up to m's time. Their skew counts as a part of the setup, so that an idle
// cluster saves a change of it too.
func withCorrections(m manifest.Manifest, all daytime.Corrections) manifest.Manifest {
	m.Corrections = all.Until(m.Time)
	m.SetupSum += uint64(m.Corrections.Skew())
	return m
}

// Journal starts an incremental backup that has every change after revision since, and not only the last one of each key. It is for
// this module. more reports whether it ends before the newest revision. Journal reads compacted history that is still on this node,
// and returns compacted if that is gone or since is in the future.
func (f *FSM) Journal(since kv.Revision, node string) (b manifest.Backup, more bool, err error) {
	return f.openJournal(since, node, journalOptions{maxBytes: journalBytes, describe: f.manifestOf})
}

type journalOptions struct {
	maxBytes uint64
	describe func(*mvcc.Image) (manifest.Manifest, error)
	hold     *budget.Hold
}

func (f *FSM) openJournal(since kv.Revision, node string, o journalOptions) (b manifest.Backup, more bool, err error) {
	j := &journal{backup: &backup{f: f, release: f.Hold(since, maxBackup)}}
	j.Admit(o.hold)
	im, err := f.reopen(since, since)
	if err != nil {
		j.close()
		return b, false, err
	}
	defer im.Close()
	ticks, err := f.advance(im, o.maxBytes)
	if err == nil {
		b.Manifest, err = o.describe(im)
	}
	if err == nil {
		b.Manifest.Authors, err = authorsAfter(im, since)
	}
	if err != nil {
		j.close()
		return b, false, f.failIfCorrupt(err)
	}
	j.walk = mvcc.NewWalk(since, im.Rev, f.reopen)
	created := b.Manifest.Corrections.TimeOfDay(b.Manifest.Time)
	j.header = kv.BackupHeader{
		ClusterID: f.Info().ClusterID, Node: node, CreatedAt: created, Base: since, Revision: im.Rev,
	}
	b.Backup, b.Manifest.Ticks = daytime.ShiftExpiry(j, b.Manifest.Corrections.Skew()), ticks
	return b, !im.Newest(), nil
}

// advance moves im to the last revision of the journal that begins after im's revision. It returns the journal's ticks.
func (f *FSM) advance(im *mvcc.Image, maxBytes uint64) (ticks []manifest.Tick, err error) {
	add := func(rev kv.Revision, a kv.Attribution) {
		if ms := codec.Millis(a.Time); ms != 0 && (ticks == nil || ms > ticks[len(ticks)-1].Millis) {
			ticks = append(ticks, manifest.Tick{From: rev, Millis: ms})
		}
	}
	since := im.Rev
	times := f.timelineOf(im).Attributions
	times.Arrivals = true
	base, err := times.Of(since)
	if err != nil {
		return nil, err
	}
	if !base.Approximate {
		add(since, base)
	}
	blocks := im.ReadBlocks(since + 1)
	defer blocks.Close()
	var first, last *mvcc.Block
	for !im.Newest() && im.Rev-since < journalRevisions && (first == nil || last.Written-first.Written < maxBytes) {
		if last, err = blocks.Next(); last == nil {
			return nil, cmp.Or(err, mvcc.ErrMissing(im.Rev+1))
		}
		if len(last.Changes) == 0 {
			add(max(last.From, since+1), last.Arrival(last.Last))
		}
		for i := range last.Changes {
			if rev := last.Changes[i].Rev; rev > since {
				add(rev, last.Arrival(rev))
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

// journal has an entry for each change of a walk.
type journal struct {
	admitted
	*backup
	walk *mvcc.Walk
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
	if c != nil {
		err = j.take(c)
	}
	if c == nil || err != nil {
		j.Close()
		j.err = j.f.failIfCorrupt(err)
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
	if err == nil {
		err = j.admit(rec)
	}
	if err != nil {
		return err
	}
	return j.setEntry(j.walk.Image, c.Key, rec)
}
