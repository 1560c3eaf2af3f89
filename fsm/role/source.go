package role

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/settkv/sett/kv"
)

// ErrGap means that a source can't supply a revision any more.
var ErrGap = errors.New("the source no longer has the revision")

// ErrUnfenced means that a fence has ended without the standby's request, so that the source may take writes.
var ErrUnfenced = errors.New("the source's fence was lifted")

// ErrRunning means that etcd has not retired, because a member still runs.
var ErrRunning = errors.New("still accepts connections")

// ErrRetired means that a source can't be unfenced, because it has given up its role.
var ErrRetired = errors.New("the source has become a standby")

// Revision has the changes of one revision of a source, one for each key. It may have none.
type Revision struct {
	Number kv.Revision
	// By is zero if the source doesn't record it.
	By kv.Attribution
	// Expired marks the deletes as expiries.
	Expired bool
	// NewSetup is set if the setup may have changed before this revision. It must be copied first.
	NewSetup bool
	// Changes may have a lease without a LeaseTTL, if that is unknown.
	Changes []kv.BackupEntry
}

// Head is the result of a linearizable read of a source.
type Head struct {
	ClusterID string
	Revision  kv.Revision
	// Time is the time of day by the cluster's clock. It is zero for etcd, whose keys have no expiry times.
	Time time.Time
	// Phase is kv.StandbyNone if the source takes writes.
	Phase kv.StandbyPhase
}

// Setup is the state of a source that has no revisions, except for its leases.
type Setup struct {
	// Access builds all policies and tokens from nothing, and then closes the cluster if the source is closed.
	Access []kv.AccessChange
	// NeedsCertificate is set if the source serves no client without a certificate.
	NeedsCertificate bool
	// Settings is nil if the source has neither settings nor quotas.
	Settings *kv.ClusterSettings
	Quotas   []kv.DirectoryQuota
}

// Closed reports whether the source's clients must log in.
func (s Setup) Closed() bool {
	return slices.ContainsFunc(s.Access, func(c kv.AccessChange) bool { return c.Enable || c.Edit != nil })
}

// Source is a cluster that a standby follows. It is safe for concurrent use, bounds each wait for a response, and
// rejects every response of a cluster other than the one that it was opened for.
type Source interface {
	Head(ctx context.Context) (Head, error)
	// Look is the first call to a source that was opened without an id. It describes the server that responds.
	Look(ctx context.Context) Sight
	// Members returns the endpoints of the current members that are in known, or that respond and pass the same
	// verification as the given endpoints. It may leave out the given ones.
	Members(ctx context.Context, known []string) ([]string, error)
	// Setup returns the current setup. It is cheap while that does not change.
	Setup(ctx context.Context) (Setup, error)
	Survey(ctx context.Context) (Survey, error)
	// Leases returns the ID, TTL and Owner of all current leases, by ID. The caller must not change them.
	Leases(ctx context.Context) ([]kv.Lease, error)
	// Keys returns the keys at rev in their order, for a comparison. It may leave out those before start. It or the
	// result may fail with ErrGap.
	Keys(ctx context.Context, rev kv.Revision, start string) (kv.Backup, error)
	// Count returns the number of keys at rev.
	Count(ctx context.Context, rev kv.Revision) (uint64, error)
	// Copy returns the input of an exact restore at a recent revision.
	Copy(ctx context.Context) (kv.BackupFiles, error)
	// Follow passes each revision after the given one to do, which keeps it. It returns only with an error, and
	// does not reconnect.
	Follow(ctx context.Context, after kv.Revision, do func(Revision) error) error

	// CheckFence returns an error if the switch f can't succeed. It changes nothing. It returns f with its Members.
	CheckFence(ctx context.Context, f Fence) (Fence, error)
	// Fence stops the writes, and returns the last revision. Unfence takes back f and the earlier fences of its
	// standby, or fails with ErrRetired. Fence and Retire fail with ErrUnfenced if f has ended.
	Fence(ctx context.Context, f Fence) (kv.Revision, error)
	Unfence(ctx context.Context, f Fence) error
	// Retire returns nil once the source, which f has fenced at final, can neither write nor renew a lease any more.
	Retire(ctx context.Context, f Fence, final kv.Revision) error

	Close()
}

// SettSource is a Source with the calls that etcd lacks.
type SettSource interface {
	Source
	// Introduce names the standby in all later calls, which then fail as Record.Admit does. Call it first.
	Introduce(id string, endpoints []string)
	// Replace sends StepReplace.
	Replace(ctx context.Context, id string) error
	// Stored says that the standby has stored c, a result of Copy. Follow then fails with ErrGap if the source's clock
	// was corrected after c.
	Stored(c kv.BackupFiles)
	// Digests passes the Sum of each range at rev to do, and at last that of an empty range. The source reads rate bytes
	// in a second. It may fail with ErrGap.
	Digests(ctx context.Context, rev kv.Revision, rate int64, do func(sum []byte) error) error
	// Results passes the results of idempotency keys that were stored since its last successful call to do, some at a
	// time. They describe no revision after rev. A client may retry a write of the source after the switch.
	Results(ctx context.Context, do func(rev kv.Revision, some []Result) error) error
}
