package role

import (
	"context"
	"time"

	"github.com/settkv/sett/kv"
)

// Store is a follower's access to its own cluster. A change that takes a version fails with kv.ErrConflict unless the
// Record has that version, so that a deposed follower changes nothing.
type Store interface {
	// Record returns this node's record and revision, and a channel that is closed when the record changes.
	Record() (Record, kv.Revision, <-chan struct{})
	// HasLeases reports whether the cluster has a lease. Granting one takes no revision.
	HasLeases() bool
	// Active reports whether the cluster passes /readyz?active.
	Active() bool
	// CatchUp makes the next calls of this node linearizable.
	CatchUp(ctx context.Context) error
	// Change replaces the record of r.Version by r. It rejects a phase that must not follow the current one, such as a
	// promotion at a revision other than Final.
	Change(ctx context.Context, r Record) error
	// Compared sets the record's Comparison, and keeps its version.
	Compared(ctx context.Context, version uint64, c kv.StandbyComparison) error
	// Force ends any phase. On a standby that may lack writes, it raises the revision and lets all leases run out.
	// It makes a cluster without a phase active.
	Force(ctx context.Context, version uint64) error

	// Copy replaces all keys and leases at once, and sets Copied. It keeps the record's version.
	Copy(ctx context.Context, version uint64, from kv.BackupFiles) error
	// Replay applies consecutive revisions, and skips those that the store has. It fails with ErrGap if they don't
	// continue the store's data, or if one is too big for the log.
	Replay(ctx context.Context, version uint64, revisions []Revision) error
	// SetLeases adds and corrects leases, and drops the others that have no keys. kept is one that has keys, or 0.
	SetLeases(ctx context.Context, version uint64, all []kv.Lease) (kept kv.LeaseID, err error)
	// AddResults stores results of the source's idempotency keys.
	AddResults(ctx context.Context, version uint64, some []Result) error
	// SetSetup makes the setup equal to s. The cluster's own tokens stay.
	SetSetup(ctx context.Context, version uint64, s Setup) error
	// AllowsMore reports whether the copied tokens or policies may allow something that s does not.
	AllowsMore(s Setup) (bool, error)
	// Erase discards the history up to rev, as sett compact now did at the source. It does nothing if the store has yet
	// to reach rev, or while a pin holds that history.
	Erase(ctx context.Context, version uint64, rev kv.Revision) error
	// HasRevoked reports whether this cluster has revoked or replaced the secret of t while it had a standby.
	HasRevoked(t kv.Token) bool
	// KeptCopy returns the revision of the newest data that a copy has replaced, or 0 if none is kept.
	KeptCopy() kv.Revision
	// Age returns the time since the newest revision was made, or 0 if that is unknown.
	Age() time.Duration

	// Keys returns the keys at the newest revision in their order. It may leave out those before start. Its header has
	// the revision and the number of all keys.
	Keys(ctx context.Context, start string) (kv.Backup, error)
	// Item returns one of these keys, or nil.
	Item(key string) (*kv.Item, error)
}
