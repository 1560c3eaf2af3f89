package restore

import (
	"context"
	"crypto/sha256"

	"github.com/settkv/sett/kv"
)

// Destination is a cluster whose data can be replaced.
type Destination interface {
	// Describe returns the facts that a plan with these options needs.
	Describe(context.Context, Options) (State, error)
	// Replace loads the keys where no client reads them, and then switches to them together with the users.
	Replace(context.Context, Replacement) (kv.Restored, error)
}

// Limiter is a Destination that also takes settings and quotas.
type Limiter interface {
	SetSettings(context.Context, kv.ClusterSettings) error
	SetQuota(context.Context, kv.DirectoryQuota) error
}

// Merger is a Destination that can also compare and change single keys.
type Merger interface {
	// Merge changes the keys that differ from the source. With Options.DryRun it only finds them.
	Merge(context.Context, Source, Options, Found) (Changes, error)
}

// Replacement is the new content of a destination.
type Replacement struct {
	Source Source
	Plan   *Plan
	// Users returns the final plan for the users, or nil. An offline destination calls it after the keys, because its
	// source is read only once and may end with a newer setup. Others may call it at any time before the switch.
	Users func(context.Context) (*Users, error)
	// Check must be called after the last key was read, and before the switch. Its error ends the replacement.
	Check func() error
}

// State has the facts about a destination that a plan needs.
type State struct {
	Cluster kv.ClusterInfo
	Status  kv.Status
	// Nodes has the reports of those nodes that are known.
	Nodes          []kv.NodeReport
	RequiresTokens bool
	// Keys is the number of keys with the prefix. Only Options.OnlyIfEmpty needs it.
	Keys uint64

	// The other fields are not needed with KeysOnly. AccessErr says why the caller may not read Access.
	Access    kv.AccessState
	AccessErr error
	Quotas    []kv.DirectoryQuota
	// Caller is the hash of the caller's token.
	Caller [sha256.Size]byte
	// SameKeys is set if a comparison has shown that the cluster has exactly the keys of the source.
	SameKeys bool
}

// newRevision is the revision of a cluster that has never had a key.
const newRevision kv.Revision = 1

// used reports whether the cluster has keys, or has had some.
func (s *State) used() bool { return s.Status.Revision > newRevision }
