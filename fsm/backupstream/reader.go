package backupstream

import (
	"context"
	"time"

	"github.com/settkv/sett/fsm/integrity"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/clock"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// Reader reads a state machine. Package fsm implements it. It is safe for concurrent use.
type Reader interface {
	// State returns the published state. A commit can be read a moment before its state is published.
	State() State
	// WaitRevision blocks until the state of revision rev is published.
	WaitRevision(ctx context.Context, rev kv.Revision) error
	// NewestTally returns the tally of the newest revision, which comes from memory.
	NewestTally() *integrity.Tally
	// Count returns the number of keys at revision rev.
	Count(ctx context.Context, rev kv.Revision) (uint64, error)

	// ImageAt opens the data at rev; 0 means the newest revision. It rejects a compacted or future revision.
	ImageAt(rev kv.Revision) (*mvcc.Image, error)
	// Hold keeps the history after rev until release is called, for a day at most. If some of that history is gone,
	// whole is false, and Hold keeps the rest.
	Hold(rev kv.Revision) (release func(), whole bool)
	// HeldImage opens the data at a held revision, even if that is compacted.
	HeldImage(rev kv.Revision) (*mvcc.Image, error)
	// Scan returns the keys of im's revision from start on. The caller holds that revision, and the scanner owns im.
	Scan(im *mvcc.Image, start string, memory *budget.Hold) Scanner
	// Walk returns the changes after the held revision from, up to revision to.
	Walk(from, to kv.Revision) *mvcc.Walk
	// Attributions returns the cluster times and the authors of the revisions in im.
	Attributions(im *mvcc.Image) mvcc.Attributions

	// FailIfCorrupt returns the error of a read. If that reports corruption, it also stops the node.
	FailIfCorrupt(err error) error
}

// Scanner iterates over the keys of one revision.
type Scanner interface {
	request.Scanner
	// Image returns the image of the current entry. Next may close and replace it.
	Image() *mvcc.Image
}

// State is a consistent view of the state machine, apart from its keys and leases.
type State struct {
	ClusterID string
	// Applied is the newest log index whose commands are all applied.
	Applied uint64
	Set     mvcc.DataSet
	// Recopied is the revision that a standby has copied twice from its source, or 0.
	Recopied kv.Revision
	// Now is the time of day for the header of a backup.
	Now         time.Time
	Corrections clock.Corrections

	Settings kv.ClusterSettings
	Access   Access
	// Quotas returns the quotas in the order of their directories.
	Quotas func() []kv.DirectoryQuota
}

// Access returns copies of the tokens and policies. Two values are == only if those have not changed in between.
type Access interface {
	Enabled() bool
	Policies() []kv.Policy
	Tokens() []kv.Token
}
