package backupstream

import (
	"github.com/settkv/sett/fsm/integrity"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
)

// Options selects the entries of a backup. The zero value selects all keys of the newest revision.
type Options struct {
	// Node is the name for the header.
	Node string
	// Memory admits each value before it is read. Nil admits all.
	Memory *budget.Hold

	// Revision is the revision of the backup; 0 means the newest. It must be 0 for a journal.
	Revision kv.Revision
	// Since, if not 0, makes the backup incremental: it has the last change of each key after that revision.
	Since kv.Revision
	// Journal selects every change after Since. A journal also reads compacted history that is still on this node. The
	// expiry of its entries is a time of day, whereas other backups have cluster times.
	Journal bool

	// Leases makes a full backup begin with all leases, in the unsigned order of their ids.
	Leases bool
	// Start makes a full backup leave out the keys before it. The header still counts all keys, and the entries can't
	// be compared with the digest.
	Start string

	// forStandby ends a journal at seriesBytes, and leaves the setup out of its manifest.
	forStandby bool
}

// Stream is an open backup. Only one goroutine may use it.
type Stream struct {
	kv.Backup
	// Manifest is set for a journal, and in a Series. Opener.Manifest returns that of a full backup.
	Manifest manifest.Manifest
	// More reports whether the stream has reached its size limit, so that another one can follow at once.
	More bool
}

// WithManifest returns the entries together with their manifest.
func (s Stream) WithManifest() manifest.Backup {
	return manifest.Backup{Backup: s.Backup, Manifest: s.Manifest}
}

// Opener opens the backups of one state machine. It is safe for concurrent use.
type Opener struct {
	r Reader
	// tallies are those of the last backups. An incremental backup is verified on top of the tally of its base.
	tallies integrity.Tallies
}

// NewOpener returns an opener that reads from r.
func NewOpener(r Reader) *Opener { return &Opener{r: r} }

// Open starts a backup, which the caller must close. Until then, the backup holds the history that it needs, for a day
// at most. Open returns compacted if that history is gone. For a revision in the future it returns invalid-argument, or
// compacted if the backup is a journal.
func (o *Opener) Open(opts Options) (Stream, error) {
	switch {
	case (opts.Journal || opts.Since != 0) && (opts.Leases || opts.Start != ""):
		return Stream{}, kv.Errorf(kv.CodeInternal, "only a full backup takes the options Leases and Start")
	case opts.Journal && opts.Revision != 0:
		return Stream{}, kv.Errorf(kv.CodeInternal, "a journal does not take the option Revision")
	case opts.Journal:
		return o.openJournal(opts)
	}
	im, err := o.r.ImageAt(opts.Revision)
	if err != nil {
		return Stream{}, err
	}
	b, err := o.begin(im, opts)
	switch {
	case err != nil:
		im.Close()
		return Stream{}, err
	case opts.Since != 0:
		return b.ofChanges(im)
	}
	return b.ofKeys(im, opts), nil
}
